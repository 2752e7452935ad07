/* entries.c: see entries.h. */
#include "replay/entries.h"

#include "db/engine.h"

#include <fcntl.h>

void entries_free(vel_entries *x) {
    free(x->entries);
    memset(x, 0, sizeof *x);
}

static vel_status entries_reserve(vel_entries *x, size_t more) {
    return array_reserve(x->entries, x->count, x->capacity, more, 256);
}

vel_status entries_add_frame(vel_entries *x, const vel_segment *s, const uint8_t *data,
                             const segment_frame *frame, uint64_t hash_seed) {
    vel_status status = entries_reserve(x, frame->count);
    uint64_t at = frame->at + FRAME_HEADER_SIZE, next = s->first;
    for (uint32_t i = 0; i < frame->count && !status; i++) {
        segment_op op;
        op_view(data + at, &op);
        op.at = at;
        at += op.size;
        uint64_t address = op_address(s->kind, s->first, &op, &next);
        if (op.kind == OP_SKIP) continue;
        log_entry *entry = &x->entries[x->count++];
        *entry = (log_entry){.where = address | (uint64_t)op.kind << 56,
                              .at = (uint32_t)(op.at / 8), .collection = op.collection,
                              .size = op.size};
        if (op.kind != OP_DEFINE) {
            const uint8_t *id = record_id(op.payload);
            uint16_t id_size = record_id_size(op.payload);
            entry->hash = xxh3_64(id, id_size, hash_seed) & engine_hash_mask();
            entry->check = (uint32_t)xxh3_64(id, id_size, entry->hash);
            entry->expiry = record_expiry(op.payload);
            entry->stamp = record_stamp(op.payload);
        }
    }
    return status;
}

vel_status entries_scan(vel_entries *x, const vel_segment *s, const uint8_t *data,
                        uint64_t hash_seed, vel_error *error) {
    uint64_t at = SEGMENT_HEADER_SIZE;
    while (at < s->tail) {
        segment_frame frame;
        const char *why = "the frame is truncated";
        vel_status status = frame_read(data, s->tail, at, s->salt, &frame, &why);
        if (!status) status = entries_add_frame(x, s, data, &frame, hash_seed);
        if (status == VEL_END || status == VEL_E_CORRUPT)
            return vel_fail(error, VEL_E_CORRUPT, 0, s->path, at, "corrupt log data: %s",
                            status == VEL_END ? "a frame is missing" : why);
        if (status) return status;
        at += frame.length;
    }
    return VEL_OK;
}

vel_status segment_load(vel_segment *s, vel_buffer *out, vel_error *error) {
    size_t got;
    out->size = 0;
    vel_status status = buffer_reserve(out, s->tail);
    if (!status) status = segment_read(s, 0, out->data, s->tail, &got, error);
    if (!status && got < s->tail)
        status = vel_fail(error, VEL_E_CORRUPT, 0, s->path, got,
                          "the file is shorter than the %llu bytes that were synced",
                          (unsigned long long)s->tail);
    if (!status) out->size = s->tail;
    return status;
}

vel_status segment_file_load(const vel_directory *in, const char *path, vel_buffer *out,
                             vel_error *error) {
    vel_segment s = {.fd = -1, .holds = SEGMENT_OPEN | 1};
    segment_header h;
    const char *why;
    size_t got = 0;
    uint8_t bytes[SEGMENT_HEADER_SIZE];
    snprintf(s.path, sizeof s.path, "%s", path);
    vel_status status = file_open(in, path, O_RDONLY, &s.fd, error);
    if (status) return error->sys_errno == ENOENT ? VEL_NOT_FOUND : status;
    status = file_size(s.fd, path, &s.tail, error);
    if (!status) status = file_read(s.fd, path, 0, bytes, sizeof bytes, &got, error);
    if (!status && !segment_header_read(bytes, got, &h, &why) && segment_kind_compressed(h.kind)) {
        status = compressed_open(s.fd, path, s.tail, h.kind, h.salt, &s.compressed, error);
        if (!status) s.tail = s.compressed->size;
    }
    if (!status) status = segment_load(&s, out, error);
    free(s.compressed);
    file_close(s.fd);
    return status;
}
