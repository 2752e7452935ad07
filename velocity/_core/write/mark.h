/* mark.h: tells whether a process that was killed had applied a request.
 *
 * A mark lies in memory that the process that sent the request can read, too. The process that
 * applies the write notes the sequence of the frame there, before the frame is whole. If it is then
 * killed, recovery finds the last sequence of the log. The write is in the log if its own sequence
 * is not above that.
 *
 * Threads: a mark belongs to one request, which one thread at a time works on.
 */
#ifndef VEL_MARK_H
#define VEL_MARK_H

#include "base/base.h"

typedef struct {
    uint64_t taken;           /* requests of this connection that were begun; atomic */
    uint64_t seq;             /* of the first frame that the last one wrote; 0: none yet; atomic */
    uint64_t rest[6];         /* a cache line of its own */
} vel_mark;

/* The mark of the request that the thread works on; NULL: there is none. */
extern __thread vel_mark *request_mark __attribute__((tls_model("initial-exec")));

/* A request begins. */
VEL_INLINE void mark_begin(vel_mark *m) {
    atomic_set_release(&m->seq, 0);
    atomic_set_release(&m->taken, m->taken + 1);
}
/* Call it before the request's first write. */
VEL_INLINE void mark_write(uint64_t seq) {
    if (vel_unlikely(request_mark != NULL) && !request_mark->seq)
        atomic_set_release(&request_mark->seq, seq);
}

#endif
