/* output.h: the bytes that wait to be sent on a nonblocking socket.
 *
 * Not thread-safe.
 */
#ifndef VEL_OUTPUT_H
#define VEL_OUTPUT_H

#include "serve/transport/tls.h"

typedef struct {
    struct long_message *first;  /* the list of those that precede `frames`, or NULL */
    vel_buffer frames;    /* the caller appends to it */
    size_t frames_done;   /* bytes of it that are sent, or encrypted */
    vel_buffer records;   /* with TLS: what is encrypted */
    size_t records_done;  /* bytes of it that are sent */
} vel_output;

VEL_INLINE bool output_is_pending(const vel_output *o) {
    return o->first || o->frames.size || o->records.size;
}

/* Whether a message of several frames, or at least `limit` bytes of others, wait to be sent. */
VEL_INLINE bool output_is_backlogged(const vel_output *o, size_t limit) {
    return o->first || o->frames.size - o->frames_done >= limit;
}

/* Append a message. If it needs several frames, this takes the payload's memory, and leaves the
 * buffer empty. Returns VEL_OK, VEL_E_NOMEM or VEL_E_TOO_LARGE. */
vel_status output_put(vel_output *o, uint32_t request, uint8_t kind, vel_buffer *payload);
/* Send what the socket accepts in one turn, through `tls` unless that is NULL. Returns the number
 * of bytes sent, or -1 if the connection must end. */
int64_t output_send(vel_output *o, int fd, vel_tls *tls);
void output_free(vel_output *o);

#endif
