/* segment_reader.c: see segment_reader.h. */
#include "log/segment_reader.h"

#define WINDOW ((uint64_t)256 << 10)

segment_reader segment_reader_of(vel_segment *s) {
    return (segment_reader){.segment = s, .from = SEGMENT_HEADER_SIZE, .at = SEGMENT_HEADER_SIZE,
                            .next = s->first};
}

void segment_reader_close(segment_reader *r) { buffer_free(&r->window); }

static vel_status corrupt(const segment_reader *r, uint64_t at, const char *why, vel_error *error) {
    return vel_fail(error, VEL_E_CORRUPT, 0, r->segment->path, at, "corrupt log data: %s", why);
}

static uint64_t unparsed_size(const segment_reader *r) { return r->from + r->window.size - r->at; }
static uint8_t *unparsed(const segment_reader *r) { return r->window.data + (r->at - r->from); }

/* The bytes that the window must have for the next header or operation. */
static uint64_t needed_size(const segment_reader *r) {
    if (!r->ops_left) return FRAME_HEADER_SIZE;
    uint64_t size = unparsed_size(r) < OP_HEADER_SIZE ? 0 : load_u32(unparsed(r));
    if (size < OP_HEADER_SIZE || size > OP_SIZE_MAX) size = OP_HEADER_SIZE;
    return size < r->frame_limit - r->at ? size : r->frame_limit - r->at;
}

static vel_status move_window(segment_reader *r, vel_error *error) {
    uint64_t kept = unparsed_size(r), needed = needed_size(r), left = r->segment->tail - r->at;
    uint64_t size = needed > WINDOW ? needed : WINDOW;
    size_t got = 0;
    if (needed > left) return corrupt(r, r->at, "the frame header is truncated", error);
    if (size > left) size = left;
    if (kept) memmove(r->window.data, unparsed(r), kept);
    r->window.size = kept;
    r->from = r->at;
    vel_status status = buffer_reserve(&r->window, size - kept);
    if (status) return status;
    status = segment_read(r->segment, r->at + kept, unparsed(r) + kept, size - kept, &got, error);
    r->window.size += got;
    if (status || r->window.size == size) return status;
    return corrupt(r, r->at + r->window.size, "the file is truncated", error);
}

/* These three return the reason why the data is invalid, or NULL. */
static const char *parse_frame_header(segment_reader *r) {
    const uint8_t *p = unparsed(r);
    uint32_t length = load_u32(p);
    r->frame_at = r->at;
    if (!length) return "a frame is missing";
    if (length < FRAME_HEADER_SIZE || length > r->segment->tail - r->at)
        return "invalid frame length";
    r->frame_limit = r->at + length;
    r->stored_checksum = load_u32(p + 4);
    r->seq = load_u64(p + 8);
    r->ops_left = load_u32(p + 16);
    r->checksum = frame_checksum_begin(p, r->segment->salt);
    r->at += FRAME_HEADER_SIZE;
    return NULL;
}

static const char *parse_operation(segment_reader *r, op_group *out) {
    const vel_segment *s = r->segment;
    const uint8_t *p = unparsed(r);
    segment_op *op = &out->ops[out->count];
    const char *why;
    if (op_read(p, p + needed_size(r), s->salt, op, &why)) return why;
    op->at = r->at;
    out->addresses[out->count++] = op_address(s->kind, s->first, op, &r->next);
    r->checksum = frame_seal_add(r->checksum, load_u64(p));
    r->at += op->size;
    r->ops_left--;
    return NULL;
}

static const char *check_frame_end(const segment_reader *r) {
    if (r->at != r->frame_limit) return "the frame is longer than its operations";
    return r->stored_checksum == (uint32_t)r->checksum ? NULL : "frame checksum mismatch";
}

vel_status segment_reader_next(segment_reader *r, op_group *out, vel_error *error) {
    out->count = 0;
    if (r->at >= r->segment->tail && !r->ops_left) return VEL_END;
    if (unparsed_size(r) < needed_size(r)) return move_window(r, error);
    while (out->count < OP_GROUP_MAX && unparsed_size(r) >= needed_size(r)) {
        const char *why = r->ops_left ? parse_operation(r, out) : parse_frame_header(r);
        if (!why && !r->ops_left) why = check_frame_end(r);
        if (why) return corrupt(r, r->frame_at, why, error);
    }
    return VEL_OK;
}
