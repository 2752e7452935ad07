/* salvage.c: see salvage.h. */
#include "backup/salvage.h"

#include "base/random.h"
#include "db/collection.h"
#include "log/compressed.h"
#include "log/manifest.h"
#include "log/segment.h"
#include "value/name_define.h"

#include <fcntl.h>

#define CORRECTED_MAX ((size_t)32 << 10)  /* bytes of a manifest: the search takes quadratic time */

typedef struct { uint64_t id, base_seq, salt, size; uint32_t kind; bool log; } salvage_file;

typedef struct {
    uint32_t id;
    vel_names *names;            /* owned: those that the backup has so far */
    bool listed;
} salvage_collection;

/* The metadata {"native_types": true}, as in py/embedded/metadata.py: the format, the size of an
 * empty name dictionary, that dictionary, and a body. */
static const char NATIVE_METADATA[] = "\3" "\10\0\0\0" "\1\0\0\0\0\0\0\0" "\1\0\14native_types\3";

typedef struct {
    vel_directory directory;
    vel_manifest m;
    bool listed;                 /* the manifest can be read */
    salvage_file *files;         /* from the oldest to the newest */
    size_t file_count, file_capacity;
    uint64_t durable_seq, seq;   /* highest known to be synced; of the last frame read */
    salvage_collection *collections;
    size_t collection_count, collection_capacity;
    backup_out *out;
    salvage_lost lost;
    void *context;
    char path[VEL_PATH_MAX];     /* of the current segment */
    const live_bitmap *bitmap;   /* likewise */
    vel_buffer data;
} salvager;

static void report_loss(salvager *s, uint64_t from, uint64_t to) {
    s->lost(s->context, s->path, from, to, NULL, NULL, 0);
}

/* Look for one flipped bit that explains why `decode` rejects the bytes, from the last bit to the
 * first. If there is one, `decode` has filled *out. The bytes are left as they were. */
static bool decode_corrected(uint8_t *data, size_t size, void *out,
                             bool (*decode)(const uint8_t *data, size_t size, void *out)) {
    bool found = false;
    for (size_t bit = 8 * size; !found && bit-- > 0;) {
        data[bit / 8] ^= (uint8_t)(1 << bit % 8);
        found = decode(data, size, out);
        data[bit / 8] ^= (uint8_t)(1 << bit % 8);
    }
    return found;
}

/* --- the manifest ----------------------------------------------------------------------------- */

static bool decode_manifest(const uint8_t *data, size_t size, void *out) {
    uint64_t where;
    const char *why;
    return !manifest_decode(data, size, out, &where, &why);
}

/* Read a manifest whose checksum is wrong. Unless flipping one bit corrects it, ignore the checksum
 * and use the contents if they are consistent, except the bitmaps, which could hide documents. */
static vel_status read_corrupt_manifest(salvager *s) {
    vel_buffer data = {0};
    uint64_t where;
    const char *why;
    vel_status status = file_load(&s->directory, s->path, MANIFEST_SIZE_MAX, &data, NULL);
    bool corrected = !status && data.size <= CORRECTED_MAX &&
                     decode_corrected(data.data, data.size, &s->m, decode_manifest);
    if (!status && !corrected) {
        manifest_reseal(data.data, data.size);
        status = manifest_decode(data.data, data.size, &s->m, &where, &why);
        for (uint32_t i = 0; i < s->m.segment_count; i++)
            live_bitmap_assign(&s->m.segments[i].bitmap, NULL);
    }
    buffer_free(&data);
    return status;
}

static vel_status read_manifest(salvager *s) {
    vel_status status = manifest_path(s->path, &s->directory, s->out->error);
    if (status) return status;
    status = manifest_load(&s->directory, &s->m, s->out->error);
    if (status == VEL_E_CORRUPT || status == VEL_NOT_FOUND) {
        report_loss(s, 0, 0);
        if (status == VEL_E_CORRUPT) status = read_corrupt_manifest(s);
    }
    s->listed = !status;
    s->durable_seq = s->listed ? s->m.durable_seq : 0;
    return status == VEL_E_CORRUPT || status == VEL_NOT_FOUND ? VEL_OK : status;
}

/* --- the files -------------------------------------------------------------------------------- */

static const manifest_segment *find_listed(const salvager *s, uint64_t id) {
    for (uint32_t i = 0; s->listed && i < s->m.segment_count; i++)
        if (s->m.segments[i].id == id) return &s->m.segments[i];
    return NULL;
}

static bool decode_header(const uint8_t *data, size_t size, void *out) {
    const char *why;
    return !segment_header_read(data, size, out, &why);
}

/* Describe a segment from its header or, if that is corrupt, from the manifest. */
static vel_status describe_file(salvager *s, uint64_t id, salvage_file *f) {
    uint8_t bytes[SEGMENT_HEADER_SIZE];
    const manifest_segment *m = find_listed(s, id);
    segment_header h;
    size_t got = 0;
    int fd;
    segment_name(s->path, sizeof s->path, &s->directory, id, "seg");
    vel_status status = file_open(&s->directory, s->path, O_RDONLY, &fd, s->out->error);
    if (status) return status;
    status = file_read(fd, s->path, 0, bytes, sizeof bytes, &got, s->out->error);
    file_close(fd);
    if (status) return status;
    if (decode_header(bytes, got, &h) || decode_corrected(bytes, got, &h, decode_header)) {
        *f = (salvage_file){id, h.base_seq, h.salt, m ? m->size : 0, h.kind,
                            h.kind == SEGMENT_LOG};
        if (h.durable_seq > s->durable_seq) s->durable_seq = h.durable_seq;
        return VEL_OK;
    }
    if (!m) return VEL_NOT_FOUND;
    *f = (salvage_file){id, m->base_seq, m->salt, m->size, m->kind, m->kind == SEGMENT_LOG};
    return VEL_OK;
}

static int compare_files(const void *a, const void *b) {
    const salvage_file *x = a, *y = b;
    if (x->base_seq != y->base_seq) return x->base_seq < y->base_seq ? -1 : 1;
    return (x->id > y->id) - (x->id < y->id);
}

/* Whether a file belongs to the database, and is not left over from a compaction. */
static bool belongs(const salvager *s, const salvage_file *f) {
    return !s->listed || find_listed(s, f->id) || (f->id >= s->m.next_segment_id && f->log);
}

static vel_status find_files(salvager *s) {
    const struct dirent *entry;
    uint64_t id;
    DIR *d;
    vel_status status = directory_list(&s->directory, &d, s->out->error);
    if (status) return status;
    while (!status && (entry = directory_next(d))) {
        salvage_file f;
        if (!segment_name_read(entry->d_name, "seg", &id)) continue;
        status = describe_file(s, id, &f);
        if (status == VEL_NOT_FOUND || status == VEL_E_IO) {
            /* Nothing can be verified without the salt. A headerless segment has no data. */
            if (status == VEL_E_IO || find_listed(s, id)) report_loss(s, 0, 0);
            status = VEL_OK;
            continue;
        }
        if (status || !belongs(s, &f)) continue;
        status = array_reserve(s->files, s->file_count, s->file_capacity, 1, 16);
        if (status) break;
        s->files[s->file_count++] = f;
    }
    file_close_listing(d);
    if (s->file_count) qsort(s->files, s->file_count, sizeof *s->files, compare_files);
    return status;
}

static void find_missing(salvager *s) {
    for (uint32_t i = 0; s->listed && i < s->m.segment_count; i++) {
        segment_name(s->path, sizeof s->path, &s->directory, s->m.segments[i].id, "seg");
        if (!file_exists(&s->directory, s->path)) report_loss(s, 0, 0);
    }
}

/* --- reading a segment ------------------------------------------------------------------------ */

static vel_status load_compressed(salvager *s, const salvage_file *f) {
    int fd;
    vel_status status = file_open(&s->directory, s->path, O_RDONLY, &fd, s->out->error);
    if (status) return status;
    status = compressed_salvage(fd, s->path, f->kind, f->salt, f->size, &s->data, s->out->error);
    file_close(fd);
    return status;
}

/* Read the segment into s->data. */
static vel_status load(salvager *s, const salvage_file *f) {
    s->data.size = 0;
    if (segment_kind_compressed(f->kind)) return load_compressed(s, f);
    return file_load(&s->directory, s->path, SEGMENT_SIZE_MAX, &s->data, s->out->error);
}

static const char *name_of(const salvager *s, uint32_t id, char *buffer, size_t size) {
    for (uint32_t i = 0; s->listed && i < s->m.collection_count; i++) {
        const manifest_collection *c = &s->m.collections[i];
        if (c->id != id) continue;
        snprintf(buffer, size, "%.*s", (int)c->name_size, (const char *)c->name);
        return buffer;
    }
    snprintf(buffer, size, "collection%u", id);
    return buffer;
}

/* Find or add the collection of an operation. Returns NULL if out of memory. */
static salvage_collection *find_collection(salvager *s, uint32_t id) {
    for (size_t i = 0; i < s->collection_count; i++)
        if (s->collections[i].id == id) return &s->collections[i];
    if (array_reserve(s->collections, s->collection_count, s->collection_capacity, 1, 16))
        return NULL;
    vel_names *names = names_new();
    if (!names) return NULL;
    s->collections[s->collection_count] = (salvage_collection){.id = id, .names = names};
    return &s->collections[s->collection_count++];
}

/* Write a collection's names from number `first` on to the backup. */
static vel_status write_names(salvager *s, const salvage_collection *c, uint32_t first) {
    vel_buffer define = {0};
    vel_status status = backup_out_records(s->out);
    if (!status) status = names_write(c->names, first, names_extent(c->names) + 1 - first, &define);
    if (!status) status = backup_out_block(s->out, BACKUP_NAMES, c->id, define.data, define.size);
    buffer_free(&define);
    return status;
}

/* Copy a define to the backup, as far as it agrees with the earlier ones and the invented names. */
static vel_status salvage_names(salvager *s, salvage_collection *c, const uint8_t *define,
                                size_t size) {
    uint32_t extent = names_extent(c->names), restored = names_restored(c->names);
    if (names_read_from(c->names, DEFINE_LOGGED, define, size) == VEL_E_NOMEM) return VEL_E_NOMEM;
    if (restored != names_restored(c->names)) return write_names(s, c, load_u32(define));
    return extent == names_extent(c->names) ? VEL_OK : write_names(s, c, extent + 1);
}

typedef struct { salvager *s; salvage_collection *c; vel_status status; } name_inventor;

static vel_status invent_name(salvager *s, salvage_collection *c, uint32_t number) {
    uint8_t define[40];
    store_u32(define, number);
    store_u32(define + 4, 1);
    define[8] = (uint8_t)snprintf((char *)define + 9, sizeof define - 9, "lost name %u", number);
    return salvage_names(s, c, define, 9 + (size_t)define[8]);
}

static vel_status seal_names(salvager *s, salvage_collection *c) {
    uint32_t extent = names_extent(c->names);
    names_seal(c->names);
    return write_names(s, c, extent < NAMES_MAX ? extent + 1 : NAMES_MAX);
}

/* Compaction removes defines, because the manifest has all names. If the manifest is lost, invent
 * the names that a document needs. */
static void require_name(void *context, uint32_t number) {
    name_inventor *x = context;
    const vel_names *names = x->c->names;
    if (x->status) return;
    if (number == NAME_SEAL) {
        bool has_seal = names_sealed(names) && name_use_of(names, NAME_SEAL) == NAME_KEPT;
        if (!has_seal) x->status = seal_names(x->s, x->c);
        return;
    }
    for (uint32_t skipped = names_extent(names) + 1; skipped < number && !x->status; skipped++)
        x->status = invent_name(x->s, x->c, skipped);
    if (!x->status && !names_has(names, number)) x->status = invent_name(x->s, x->c, number);
}

static vel_status salvage_op(salvager *s, const segment_op *op, uint64_t at) {
    vel_record r;
    size_t where;
    const char *why;
    if (op->kind == OP_SKIP) return VEL_OK;
    if (op->kind == OP_PUT && !live_bitmap_has(s->bitmap, at)) return VEL_OK;
    salvage_collection *c = find_collection(s, op->collection);
    if (!c) return VEL_E_NOMEM;
    if (op->kind == OP_DEFINE) return salvage_names(s, c, op->payload, op->payload_size);
    record_read(op->payload, &r);
    if (op->kind == OP_PUT) {
        if (body_validate(r.body, r.body_size, NAMES_MAX, &where, &why)) {
            char name[COLLECTION_NAME_MAX + 1];
            s->lost(s->context, s->path, 0, 0, name_of(s, c->id, name, sizeof name), r.id,
                    r.id_size);
            return VEL_OK;
        }
        name_inventor inventor = {s, c, VEL_OK};
        body_visit_names(r.body, r.body_size, require_name, &inventor);
        if (inventor.status) return inventor.status;
    }
    return backup_out_record(s->out, op->collection, op->payload);
}

/* Whether a corrupt range is recognizable as one put; if so, get its id. */
static bool corrupt_put(const uint8_t *op, uint64_t size, const uint8_t **id, size_t *id_size) {
    if (size < OP_SIZE_MIN || load_u32(op) != size || op[12] != OP_PUT) return false;
    const uint8_t *record = op + OP_HEADER_SIZE;
    *id_size = record_id_size(record);
    *id = record_id(record);
    return *id_size && *id_size <= ID_SIZE_MAX && *id + *id_size <= op + size &&
           utf8_valid(*id, *id_size);
}

static void report_lost_bytes(salvager *s, uint64_t from, uint64_t to) {
    const uint8_t *op = s->data.data + from, *id;
    size_t id_size;
    char name[COLLECTION_NAME_MAX + 1];
    bool found = corrupt_put(op, to - from, &id, &id_size);
    if (!found && to - from > FRAME_HEADER_SIZE) {  /* try the first operation of a frame */
        op += FRAME_HEADER_SIZE;
        found = corrupt_put(op, to - from - FRAME_HEADER_SIZE, &id, &id_size);
    }
    if (!found) report_loss(s, from, to);
    else s->lost(s->context, s->path, from, to, name_of(s, load_u32(op + 8), name, sizeof name),
                 id, id_size);
}

/* Whether the log may end here. A write torn by a crash or a power failure is not a loss. */
static bool is_torn_tail(const salvager *s, const salvage_file *f) {
    return f->log && !f->size && s->seq >= s->durable_seq;
}

static vel_status walk(salvager *s, const salvage_file *f) {
    const uint8_t *data = s->data.data;
    uint64_t size = s->data.size, at = SEGMENT_HEADER_SIZE, corruption = 0;
    vel_status status = VEL_OK;
    if (f->size && size > f->size) size = s->data.size = f->size;
    while (at < size && !status) {
        segment_frame frame = {0};
        segment_op op;
        const char *why;
        if (!frame_read(data, size, at, f->salt, &frame, &why)) {
            if (corruption) report_lost_bytes(s, corruption, at);
            corruption = 0;
            s->seq = frame.seq;
            if (frame.durable_seq > s->durable_seq) s->durable_seq = frame.durable_seq;
            uint64_t end = at + frame.length;
            for (at += FRAME_HEADER_SIZE; at < end && !status; at += op.size) {
                op_view(data + at, &op);
                status = salvage_op(s, &op, at);
            }
        } else if (!op_read(data + at, data + size, f->salt, &op, &why)) {
            /* An intact operation of a corrupt frame. A frame header holds no document. */
            if (corruption && at - corruption != FRAME_HEADER_SIZE)
                report_lost_bytes(s, corruption, at);
            corruption = 0;
            status = salvage_op(s, &op, at);
            at += op.size;
        } else {
            if (!corruption) corruption = at;
            at += 8;
        }
    }
    if (!status && corruption && !is_torn_tail(s, f)) report_lost_bytes(s, corruption, size);
    return status;
}

/* --- the directory ---------------------------------------------------------------------------- */

static vel_status add_listed(salvager *s) {
    vel_status status = VEL_OK;
    for (uint32_t i = 0; s->listed && i < s->m.collection_count && !status; i++) {
        const manifest_collection *m = &s->m.collections[i];
        salvage_collection *c = find_collection(s, m->id);
        if (!c) return VEL_E_NOMEM;
        c->listed = true;
        if (m->names_size) status = salvage_names(s, c, m->names, m->names_size);
    }
    return status;
}

static vel_status write_collection(salvager *s, uint32_t id, const backup_collection *c) {
    vel_buffer payload = {0};
    vel_status status = backup_collection_write(c, &payload);
    if (!status) status = backup_out_collection(s->out, id, payload.data, payload.size);
    buffer_free(&payload);
    return status;
}

static vel_status write_collections(salvager *s) {
    char buffer[COLLECTION_NAME_MAX + 1];
    vel_status status = VEL_OK;
    for (uint32_t i = 0; s->listed && i < s->m.collection_count && !status; i++) {
        const manifest_collection *c = &s->m.collections[i];
        status = write_collection(s, c->id, &(backup_collection){
            c->name, c->metadata, c->name_size, c->metadata_size, 0, c->level});
    }
    /* If there is a manifest, the collections that it does not list were dropped. */
    for (size_t i = 0; !s->listed && i < s->collection_count && !status; i++) {
        const char *name = name_of(s, s->collections[i].id, buffer, sizeof buffer);
        status = write_collection(s, s->collections[i].id, &(backup_collection){
            (const uint8_t *)name, (const uint8_t *)NATIVE_METADATA, (uint32_t)strlen(name),
            sizeof NATIVE_METADATA - 1, 0, 0});
    }
    return status;
}

static vel_status salvage(salvager *s) {
    vel_status status = read_manifest(s);
    if (!status) status = find_files(s);
    if (!status && !s->listed && !s->file_count)
        return vel_fail(s->out->error, VEL_E_INVALID, 0, s->directory.path, 0,
                        "no database found");
    find_missing(s);
    if (!status) status = add_listed(s);
    for (size_t i = 0; i < s->file_count && !status; i++) {
        const salvage_file *f = &s->files[i];
        const manifest_segment *listed = find_listed(s, f->id);
        s->bitmap = listed ? listed->bitmap : NULL;
        segment_name(s->path, sizeof s->path, &s->directory, f->id, "seg");
        status = load(s, f);
        if (!status) status = walk(s, f);
        if (status == VEL_E_CORRUPT) {
            report_loss(s, 0, 0);
            status = VEL_OK;
        }
    }
    if (!status) status = backup_out_records(s->out);
    if (!status) status = write_collections(s);
    return status ? status : backup_out_end(s->out);
}

vel_status salvage_directory(const char *path, backup_out *out, salvage_lost lost, void *context) {
    salvager s = {.out = out, .lost = lost, .context = context};
    vel_status status = directory_open(&s.directory, path, out->error);
    out->header.extent = BACKUP_FULL;
    out->header.made = clock_wall_ns();
    if (!status) status = random_bytes(out->header.id, sizeof out->header.id, out->error);
    if (!status) status = backup_out_begin(out);
    if (!status) status = salvage(&s);
    directory_close(&s.directory);
    manifest_free(&s.m);
    buffer_free(&s.data);
    free(s.files);
    for (size_t i = 0; i < s.collection_count; i++) names_free(s.collections[i].names);
    free(s.collections);
    return status;
}
