/* output.c: see output.h. */
#include "serve/transport/output.h"

#include "serve/protocol/frame.h"

#include <sys/socket.h>

#define IDLE_BUFFER_MAX ((size_t)256 << 10) /* a larger buffer is freed once it is empty */
#define ENCRYPT_BYTES ((size_t)64 << 10)    /* per send call */
#define TURN_BYTES ((int64_t)1 << 20)       /* encrypted before other connections get their turn */

/* It is copied one frame at a time, because the other connections wait during each copy. */
typedef struct long_message {
    struct long_message *next;
    vel_buffer frames;   /* those of earlier messages, and then each of its own */
    size_t frames_done;
    vel_buffer payload;
    size_t framed;       /* bytes of the payload */
    uint32_t request;
    uint8_t kind;
} long_message;

vel_status output_put(vel_output *o, uint32_t request, uint8_t kind, vel_buffer *payload) {
    if (payload->size <= FRAME_PAYLOAD_MAX)
        return frame_put(&o->frames, request, kind, payload->data, payload->size);
    if (payload->size > MESSAGE_SIZE_MAX) return VEL_E_TOO_LARGE;
    long_message **end = &o->first;
    while (*end) end = &(*end)->next;
    if (!(*end = malloc(sizeof **end))) return VEL_E_NOMEM;
    **end = (long_message){.frames = o->frames, .frames_done = o->frames_done, .payload = *payload,
                           .request = request, .kind = kind};
    o->frames = *payload = (vel_buffer){0};
    o->frames_done = 0;
    return VEL_OK;
}

/* Copy the next frame of a message whose `frames` is empty. Returns false if out of memory. */
static bool copy_frame(long_message *m) {
    size_t rest = m->payload.size - m->framed;
    size_t size = rest < FRAME_PAYLOAD_MAX ? rest : FRAME_PAYLOAD_MAX;
    if (buffer_reserve(&m->frames, FRAME_HEAD + size)) return false;
    frame_write_head(m->frames.data, size, m->request, m->kind, size < rest);
    memcpy(m->frames.data + FRAME_HEAD, m->payload.data + m->framed, size);
    m->frames.size = FRAME_HEAD + size;
    buffer_discard(&m->payload, m->framed, m->framed + size);
    m->framed += size;
    return true;
}

static void remove_first(vel_output *o) {
    long_message *m = o->first;
    o->first = m->next;
    buffer_free(&m->frames);
    buffer_free(&m->payload);
    free(m);
}

/* A busy connection may never drain its buffer, so drop what is done once it exceeds the rest. */
static void advance(vel_buffer *b, size_t *done, size_t size) {
    size_t rest = b->size - (*done += size);
    if (rest > *done) return;
    if (rest) memcpy(b->data, b->data + *done, rest);
    b->size = rest;
    *done = 0;
    if (!rest && b->capacity > IDLE_BUFFER_MAX) buffer_free(b);
}

static int64_t send_buffer(int fd, vel_buffer *b, size_t *done) {
    int64_t total = 0;
    while (b->size) {
        ssize_t sent = send(fd, b->data + *done, b->size - *done, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent < 0 && errno == EINTR) continue;
        if (sent < 0) return errno == EAGAIN || errno == EWOULDBLOCK ? total : -1;
        advance(b, done, (size_t)sent);
        total += sent;
    }
    return total;
}

static int64_t send_frames(vel_output *o, int fd, vel_tls *tls, vel_buffer *frames, size_t *done) {
    if (!tls) return send_buffer(fd, frames, done);
    for (int64_t total = 0;;) {
        int64_t sent = send_buffer(fd, &o->records, &o->records_done);
        if (sent < 0) return -1;
        total += sent;
        if (o->records.size || !frames->size || total >= TURN_BYTES) return total;
        size_t size = frames->size - *done < ENCRYPT_BYTES ? frames->size - *done : ENCRYPT_BYTES;
        if (!tls_encrypt(tls, frames->data + *done, size, &o->records)) return -1;
        advance(frames, done, size);
    }
}

int64_t output_send(vel_output *o, int fd, vel_tls *tls) {
    long_message *m = o->first;
    if (!m) return send_frames(o, fd, tls, &o->frames, &o->frames_done);
    if (!m->frames.size && !copy_frame(m)) return -1;
    int64_t sent = send_frames(o, fd, tls, &m->frames, &m->frames_done);
    if (!m->frames.size && m->framed == m->payload.size) remove_first(o);
    return sent;
}

void output_free(vel_output *o) {
    while (o->first) remove_first(o);
    buffer_free(&o->frames);
    buffer_free(&o->records);
}
