/* verify.c: see verify.h. */
#include "lifecycle/verify.h"

#include "base/radix.h"
#include "checkpoint/checkpoint.h"
#include "db/block.h"
#include "db/engine.h"
#include "log/lock.h"
#include "replay/entries.h"

#include <fcntl.h>

typedef struct {
    const vel_directory *directory;
    vel_manifest m;
    uint64_t records, seq, durable_seq;
    uint64_t problems;
    verify_report report;
    void *context;
    vel_buffer data;
    vel_buffer documents;     /* sorted radix_item: log pointer and tag, from the runs */
    uint64_t documents_found;
    char end_path[VEL_PATH_MAX]; uint64_t end;  /* end of the last scanned segment */
    bool broken;  /* the last scan ended in a problem, which would cause follow-up reports */
} verifier;

static void problem(verifier *v, const char *path, uint64_t offset, const char *what) {
    v->problems++;
    v->report(v->context, path, offset, what);
}

/* Count a put as found if the runs have its exact log pointer and tag. */
static void verify_document(verifier *v, uint64_t address, const segment_op *op) {
    const radix_item *all = (const radix_item *)(const void *)v->documents.data;
    size_t low = 0, high = v->documents.size / sizeof *all;
    uint64_t hash = xxh3_64(record_id(op->payload), record_id_size(op->payload), v->m.hash_seed) &
                    engine_hash_mask();
    uint64_t pointer = block_header_make(address, record_size(op->payload),
                                         record_expiry(op->payload) != 0);
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (all[middle].key < pointer) low = middle + 1;
        else high = middle;
    }
    v->documents_found += low < v->documents.size / sizeof *all && all[low].key == pointer &&
                          all[low].value == table_tag(hash);
}

/* Read the runs of a cleanly closed database, for comparison with the segments. */
static void verify_runs(verifier *v, vel_error *error) {
    if (checkpoint_verify(v->directory, &v->m, &v->documents, error))
        problem(v, error->path, error->offset, error->what);
    size_t count = v->documents.size / sizeof(radix_item);
    radix_item *spare = malloc((count + 1) * sizeof *spare);
    if (spare) radix_sort((radix_item *)(void *)v->documents.data, spare, count);
    else v->documents.size = 0;
    free(spare);
}

static void verify_op(verifier *v, const char *path, uint64_t address, const segment_op *op) {
    if (op->kind == OP_DEFINE || op->kind == OP_SKIP) return;
    v->records++;
    if (op->kind != OP_PUT) return;
    verify_document(v, address, op);
    vel_record r;
    size_t where;
    const char *why;
    record_read(op->payload, &r);
    if (body_validate(r.body, r.body_size, NAMES_MAX, &where, &why))
        problem(v, path, op->at + OP_HEADER_SIZE + (uint64_t)(r.body - op->payload) + where, why);
}

static void verify_frame(verifier *v, const char *path, const uint8_t *data,
                         const segment_frame *frame, const segment_header *h) {
    uint64_t at = frame->at + FRAME_HEADER_SIZE, next = h->first;
    for (uint32_t i = 0; i < frame->count; i++) {
        segment_op op;
        const char *why;
        /* Cannot fail: frame_read has verified it. */
        if (op_read(data + at, data + frame->at + frame->length, h->salt, &op, &why))
            return;
        op.at = at;
        verify_op(v, path, op_address(h->kind, h->first, &op, &next), &op);
        at += op.size;
    }
}

/* The body of verify_segment. */
static void walk_segment(verifier *v, const char *path, uint64_t id, const manifest_segment *listed,
                         bool log_kind, bool after_broken) {
    uint64_t sealed_size = listed ? listed->size : 0;
    vel_error error;
    segment_header h;
    const char *why = "the file header is truncated";
    v->data.size = 0;
    vel_status status = segment_file_load(v->directory, path, &v->data, &error);
    if (status == VEL_NOT_FOUND) { problem(v, path, 0, "the file is missing"); return; }
    if (status) { problem(v, path, error.offset, error.what); return; }
    if (segment_header_read(v->data.data, v->data.size, &h, &why)) {
        problem(v, path, 0, why);
        return;
    }
    if (h.id != id || (listed && listed->salt != h.salt)) {
        problem(v, path, 16, "the segment header does not match the file name or MANIFEST");
        return;
    }
    if (listed) h.first = listed->first;  /* a format 1 header has no first address */
    if (h.durable_seq > v->durable_seq) v->durable_seq = h.durable_seq;
    if (v->data.size < sealed_size) {
        problem(v, path, v->data.size, "the file is shorter than its synced size");
        return;
    }
    if (after_broken && log_kind && v->seq < h.base_seq - 1) v->seq = h.base_seq - 1;
    uint64_t size = sealed_size ? sealed_size : v->data.size, at = SEGMENT_HEADER_SIZE;
    for (;;) {
        segment_frame frame;
        status = frame_read(v->data.data, size, at, h.salt, &frame, &why);
        if (!status && log_kind && frame.seq != v->seq + 1) {
            status = VEL_E_CORRUPT;
            why = "unexpected sequence number";
        }
        if (status) break;
        verify_frame(v, path, v->data.data, &frame, &h);
        if (frame.durable_seq > v->durable_seq) v->durable_seq = frame.durable_seq;
        v->seq = frame.seq;
        at += frame.length;
    }
    snprintf(v->end_path, sizeof v->end_path, "%s", path);
    v->end = at;
    if (status == VEL_END) why = "a frame is missing";
    bool complete = status == VEL_END && (!sealed_size || at == sealed_size);
    bool torn = status == VEL_E_CORRUPT && !sealed_size && v->seq >= v->durable_seq;
    if (!(complete || torn) ||
        (!sealed_size && frame_search_durable(v->data.data, size, at, h.salt, v->seq + 1)))
        problem(v, path, at, why);
}

/* Scan one segment file. An unlisted (`listed` is NULL) or unsealed segment may end in a torn tail,
 * which is not corruption above the durable sequence number. Returns whether it is intact. */
static bool verify_segment(verifier *v, uint64_t id, const manifest_segment *listed,
                           bool log_kind) {
    char path[VEL_PATH_MAX];
    uint64_t before = v->problems;
    segment_name(path, sizeof path, v->directory, id, "seg");
    walk_segment(v, path, id, listed, log_kind, v->broken);
    v->broken = v->problems > before;
    return !v->broken;
}

static vel_status verify_newer(verifier *v, vel_error *error) {
    /* Segments newer than the manifest: at most a few, in id order. */
    for (uint64_t id = v->m.next_segment_id, missing = 0; missing < 64; id++) {
        char path[VEL_PATH_MAX];
        int fd;
        segment_header h;
        const char *why;
        uint8_t bytes[SEGMENT_HEADER_SIZE];
        size_t got = 0;
        segment_name(path, sizeof path, v->directory, id, "seg");
        if (file_open(v->directory, path, O_RDONLY, &fd, error)) { missing++; continue; }
        vel_status status = file_read(fd, path, 0, bytes, sizeof bytes, &got, error);
        file_close(fd);
        if (status) return status;
        /* A crash interrupted its creation; recovery removes it. */
        if (segment_header_torn(bytes, got)) continue;
        /* A compacted segment that no manifest lists was left over by a crash. */
        bool is_read = !segment_header_read(bytes, got, &h, &why);
        if (is_read && h.kind != SEGMENT_LOG) continue;
        if (is_read && segment_was_listed(&h)) {
            problem(v, path, 0, SEGMENT_TOO_NEW);
            continue;
        }
        verify_segment(v, id, NULL, true);
    }
    return VEL_OK;
}

static vel_status verify_all(verifier *v, vel_error *error) {
    vel_status status = manifest_load(v->directory, &v->m, error);
    if (status == VEL_NOT_FOUND)
        return vel_fail(error, VEL_E_INVALID, 0, v->directory->path, 0,
                        "not a data directory (MANIFEST is missing)");
    if (status == VEL_E_CORRUPT) {
        problem(v, error->path, error->offset, error->what);
        return VEL_OK;
    }
    if (status) return status;
    v->durable_seq = v->m.durable_seq;
    verify_runs(v, error);
    for (uint32_t i = 0; i < v->m.segment_count; i++) {
        const manifest_segment *s = &v->m.segments[i];
        if (s->size) v->seq = s->base_seq - 1;
        else if (v->seq < v->m.sealed_seq) v->seq = v->m.sealed_seq;
        (void)verify_segment(v, s->id, s, s->kind == SEGMENT_LOG);
        if (!s->size) continue;
        if (s->last_seq > v->seq) v->seq = s->last_seq;
        v->broken = false;  /* the manifest records where the log continues */
    }
    /* Skip this check after other problems: a corrupt segment or run always loses documents. */
    if (!v->problems && v->documents_found != v->documents.size / sizeof(radix_item))
        problem(v, v->directory->path, 0, "index files refer to documents missing from the log");
    if (v->seq < v->m.sealed_seq) v->seq = v->m.sealed_seq;
    status = verify_newer(v, error);
    if (!status && !v->broken && v->seq < v->durable_seq)
        problem(v, v->end_path[0] ? v->end_path : v->directory->path, v->end,
                "synced frames are missing from the log");
    return status;
}

/* Sets *found if the directory contains segments. */
static vel_status find_segments(const vel_directory *in, bool *found, vel_error *error) {
    const struct dirent *entry;
    uint64_t id;
    DIR *d;
    *found = false;
    vel_status status = directory_list(in, &d, error);
    if (status) return status;
    while (!*found && (entry = directory_next(d)))
        *found = segment_name_read(entry->d_name, "seg", &id);
    file_close_listing(d);
    return VEL_OK;
}

/* Sets *found if a readable manifest exists. A lost manifest is reported as a problem. */
static vel_status find_manifest(verifier *v, bool *found, vel_error *error) {
    char path[VEL_PATH_MAX];
    bool is_lost = false;
    int fd;
    vel_status status = manifest_path(path, v->directory, error);
    if (status) return status;
    *found = manifest_exists(v->directory);
    if (*found) {
        status = file_open(v->directory, path, O_RDONLY, &fd, error);
        if (!status) file_close(fd);
        return status;
    }
    status = find_segments(v->directory, &is_lost, error);
    if (status) return status;
    if (!is_lost)
        return vel_fail(error, VEL_E_INVALID, 0, v->directory->path, 0,
                        "not a data directory (MANIFEST is missing)");
    problem(v, path, 0, "the file is missing, but log segments exist");
    return VEL_OK;
}

vel_status verify_directory(const char *path, uint64_t *records, verify_report report,
                            void *context, vel_error *error) {
    vel_directory directory;
    verifier v = {.directory = &directory, .report = report, .context = context};
    bool found = false;
    vel_status status = directory_open(&directory, path, error);
    if (!status) status = find_manifest(&v, &found, error);
    if (found && !status) status = verify_all(&v, error);
    directory_close(&directory);
    *records = v.records;
    manifest_free(&v.m);
    buffer_free(&v.data);
    buffer_free(&v.documents);
    return status;
}
