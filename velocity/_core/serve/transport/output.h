/* output.h: the bytes that wait to be sent on a nonblocking socket.
 *
 * Not thread-safe.
 */
#ifndef VEL_OUTPUT_H
#define VEL_OUTPUT_H

#include "serve/transport/tls.h"

typedef struct {
    vel_buffer frames;    /* the caller appends to it */
    size_t frames_done;   /* bytes of it that are sent, or encrypted */
    vel_buffer records;   /* with TLS: what is encrypted */
    size_t records_done;  /* bytes of it that are sent */
} vel_output;

VEL_INLINE bool output_is_pending(const vel_output *o) { return o->frames.size || o->records.size; }
/* The bytes of frames that have not begun to be sent. */
VEL_INLINE size_t output_backlog(const vel_output *o) { return o->frames.size - o->frames_done; }

/* Send as much as the socket accepts, through `tls` unless that is NULL. Returns the number of
 * bytes sent, or -1 if the connection is broken. */
int64_t output_send(vel_output *o, int fd, vel_tls *tls);
void output_free(vel_output *o);

#endif
