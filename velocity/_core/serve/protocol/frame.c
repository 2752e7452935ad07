/* frame.c: see frame.h. */
#include "serve/protocol/frame.h"

#define RESERVE_STEP ((size_t)1 << 20)  /* bytes: grow with the data, not the declared size */

static const char *header_error(const uint8_t *head) {
    uint32_t size = load_u32(head);
    if (size < 8 || size > FRAME_PAYLOAD_MAX + 8) return "invalid frame size";
    if (head[9] & ~FRAME_MORE || load_u16(head + 10)) return "unknown frame flags";
    return NULL;
}

/* The next complete frame, in the input or in r->bytes; NULL if there is none yet. */
static const uint8_t *next_frame(frame_reader *r, const uint8_t **at, const uint8_t *end,
                                 vel_status *status, const char **why) {
    if (!r->bytes.size && (size_t)(end - *at) >= FRAME_HEAD) {
        const uint8_t *frame = *at;
        if ((*why = header_error(frame))) return NULL;
        if ((size_t)(end - frame) - 4 >= load_u32(frame)) {
            *at += 4 + (size_t)load_u32(frame);
            return frame;
        }
    }
    while (*at < end) {
        size_t needed = FRAME_HEAD;
        if (r->bytes.size >= FRAME_HEAD) needed = 4 + (size_t)load_u32(r->bytes.data);
        size_t size = needed - r->bytes.size;
        if (size > (size_t)(end - *at)) size = (size_t)(end - *at);
        if (size > RESERVE_STEP) size = RESERVE_STEP;
        if ((*status = buffer_append(&r->bytes, *at, size))) return NULL;
        *at += size;
        if (r->bytes.size < FRAME_HEAD) return NULL;
        if ((*why = header_error(r->bytes.data))) return NULL;
        if (r->bytes.size == 4 + (size_t)load_u32(r->bytes.data)) return r->bytes.data;
    }
    return NULL;
}

static vel_status join(frame_reader *r, const uint8_t *frame, vel_message *m, bool more,
                       const char **why) {
    if (r->joining && (r->request != m->request || r->kind != m->kind)) {
        *why = "frames of different messages are interleaved";
        return VEL_E_CORRUPT;
    }
    if (r->joined.size + m->size > MESSAGE_SIZE_MAX) {
        *why = "the message exceeds 1 GiB";
        return VEL_E_TOO_LARGE;
    }
    vel_status status = buffer_append(&r->joined, m->payload, m->size);
    r->request = m->request;
    r->kind = m->kind;
    r->joining = more;
    r->taken = !more;
    m->payload = r->joined.data;
    m->size = r->joined.size;
    return status;
}

vel_status frame_next(frame_reader *r, const uint8_t **at, const uint8_t *end, vel_message *out,
                      const char **why) {
    vel_status status = VEL_OK;
    *why = NULL;
    if (r->taken) {
        buffer_free(&r->joined);
        r->taken = false;
    }
    for (;;) {
        if (frame_reader_has_whole(r)) buffer_free(&r->bytes);
        const uint8_t *frame = next_frame(r, at, end, &status, why);
        if (*why) return VEL_E_CORRUPT;
        if (!frame) return status ? status : VEL_END;
        out->request = load_u32(frame + 4);
        out->kind = frame[8];
        out->payload = frame + FRAME_HEAD;
        out->size = load_u32(frame) - 8;
        bool more = frame[9] & FRAME_MORE;
        if (!more && !r->joining) return VEL_OK;
        if ((status = join(r, frame, out, more, why)) || !more) return status;
    }
}

void frame_reader_free(frame_reader *r) {
    buffer_free(&r->bytes);
    buffer_free(&r->joined);
    *r = (frame_reader){0};
}

/* --- writing ---------------------------------------------------------------------------------- */

void frame_write_head(uint8_t *head, size_t payload, uint32_t request, uint8_t kind, bool more) {
    store_u32(head, (uint32_t)payload + 8);
    store_u32(head + 4, request);
    head[8] = kind;
    head[9] = more ? FRAME_MORE : 0;
    store_u16(head + 10, 0);
}

vel_status frame_begin(vel_buffer *out, size_t *at) {
    vel_status status = buffer_reserve(out, FRAME_HEAD);
    if (status) return status;
    *at = out->size;
    out->size += FRAME_HEAD;
    return VEL_OK;
}

vel_status frame_end(vel_buffer *out, size_t at, uint32_t request, uint8_t kind) {
    size_t size = out->size - at - FRAME_HEAD;
    size_t others = size ? (size - 1) / FRAME_PAYLOAD_MAX : 0;  /* frames after the first */
    vel_status status = size > MESSAGE_SIZE_MAX ? VEL_E_TOO_LARGE
                        : others ? buffer_reserve(out, others * FRAME_HEAD) : VEL_OK;
    if (status) {
        out->size = at;
        return status;
    }
    uint8_t *payload = out->data + at + FRAME_HEAD;
    /* Move the last chunk first: each shifts up by the size of the headers before it. */
    for (size_t i = others; i > 0; i--) {
        size_t from = i * FRAME_PAYLOAD_MAX;
        size_t chunk = i == others ? size - from : FRAME_PAYLOAD_MAX;
        uint8_t *to = payload + from + i * FRAME_HEAD;
        memmove(to, payload + from, chunk);
        frame_write_head(to - FRAME_HEAD, chunk, request, kind, i != others);
    }
    frame_write_head(out->data + at, others ? FRAME_PAYLOAD_MAX : size, request, kind, others != 0);
    out->size += others * FRAME_HEAD;
    return VEL_OK;
}

vel_status frame_put(vel_buffer *out, uint32_t request, uint8_t kind, const void *payload,
                     size_t size) {
    size_t at, before = out->size;
    vel_status status = frame_begin(out, &at);
    if (!status) status = buffer_append(out, payload, size);
    if (!status) return frame_end(out, at, request, kind);
    out->size = before;
    return status;
}
