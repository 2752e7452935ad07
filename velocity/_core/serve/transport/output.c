/* output.c: see output.h. */
#include "serve/transport/output.h"

#include <sys/socket.h>

#define IDLE_BUFFER_MAX ((size_t)256 << 10) /* a larger buffer is freed once it is empty */
#define ENCRYPT_BYTES ((size_t)64 << 10)    /* per send call */
#define TURN_BYTES ((int64_t)1 << 20)       /* encrypted before other connections get their turn */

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

int64_t output_send(vel_output *o, int fd, vel_tls *tls) {
    if (!tls) return send_buffer(fd, &o->frames, &o->frames_done);
    for (int64_t total = 0;;) {
        int64_t sent = send_buffer(fd, &o->records, &o->records_done);
        if (sent < 0) return -1;
        total += sent;
        if (o->records.size || !o->frames.size || total >= TURN_BYTES) return total;
        size_t size = output_backlog(o) < ENCRYPT_BYTES ? output_backlog(o) : ENCRYPT_BYTES;
        if (!tls_encrypt(tls, o->frames.data + o->frames_done, size, &o->records)) return -1;
        advance(&o->frames, &o->frames_done, size);
    }
}

void output_free(vel_output *o) {
    buffer_free(&o->frames);
    buffer_free(&o->records);
}
