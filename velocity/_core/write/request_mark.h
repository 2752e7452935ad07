/* request_mark.h: records the progress of a client's request, in case the server is killed.
 *
 * A request mark is in a mapped file that the client can read (docs/internals/formats.md,
 * "SHARED"). A write stores the sequence number of its frame there before the frame is complete.
 * After a kill, recovery finds the log's last sequence number: the write was applied if its own is
 * not greater.
 *
 * Threads: a mark belongs to one connection and describes its latest request. All fields are
 * atomic, and are stored in an order that keeps the mark valid if the process dies at any point.
 *
 * Ordering: the stores release, as does that of the frame's length, so a complete frame implies its
 * mark. A thread depends only on its own increment of marked_threads, which is therefore relaxed.
 */
#ifndef VEL_REQUEST_MARK_H
#define VEL_REQUEST_MARK_H

#include "base/base.h"

typedef struct {
    uint64_t unused;
    uint64_t seq;      /* of the first frame that the request wrote; 0: none yet */
    uint32_t generation;  /* which of the slot's connections the mark belongs to */
    uint32_t request;  /* id of the request; 0: none yet */
    uint32_t catalog;  /* 1: it began a catalog change, which has no sequence number */
    uint32_t rest[9];  /* padding to a full cache line */
} vel_mark;

/* Atomic: the number of threads that are executing a marked request. It keeps the access to
 * thread-local storage, a function call in a shared library, off the path of embedded writes. */
extern uint32_t marked_threads;

/* The next three functions do nothing if `m` is NULL. */

/* The slot has a new connection. */
void mark_connect(vel_mark *m, uint32_t generation);
/* The server has accepted a request. */
void mark_begin(vel_mark *m, uint32_t request);
/* Attribute the writes of this thread to the request, until mark_leave. */
void mark_enter(vel_mark *m);

void mark_leave(void);

bool mark_is_current(void);
/* Whether this thread's writes must be marked. */
VEL_INLINE bool mark_is_entered(void) {
    return vel_unlikely(atomic_get_relaxed(&marked_threads)) && mark_is_current();
}

void mark_frame(uint64_t seq);
/* Call it before a frame is complete. */
VEL_INLINE void mark_write(uint64_t seq) {
    if (vel_unlikely(atomic_get_relaxed(&marked_threads))) mark_frame(seq);
}
/* Call it before a catalog change is stored. */
void mark_catalog(void);

#endif
