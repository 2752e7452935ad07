/* calls.h: counts the calls to an engine by kind and records their latency.
 *
 * Counting starts with calls_begin and then covers every call. Of the calls that wait for neither
 * the disk nor a lock, only one in CALL_SAMPLE is timed and weighted accordingly, because reading
 * the clock takes a third as long as reading a document.
 *
 * Thread-safe. The thread that holds the GIL counts without an atomic instruction.
 */
#ifndef VEL_CALLS_H
#define VEL_CALLS_H

#include "base/counter.h"
#include "base/histogram.h"
#include "db/write.h"

typedef enum {
    CALL_GET, CALL_GET_MANY, CALL_PUT, CALL_UPDATE, CALL_DELETE, CALL_SWAP, CALL_BATCH, CALL_FIND,
    CALL_FIND_AND_UPDATE, CALL_COUNT, CALL_AGGREGATE, CALL_SEARCH, CALL_KINDS
} vel_call;

#define CALL_SAMPLE 64
#ifdef VEL_FREE_THREADED
#define CALL_STRIPES THREAD_STRIPES
#else
#define CALL_STRIPES (THREAD_STRIPES + 1)  /* the last is for the thread that holds the GIL */
#endif

typedef struct vel_calls {
    int64_t slow_ns;  /* atomic: queries that take at least this long are logged */
    struct {
        uint64_t counts[CALL_KINDS];
        char pad[64 - CALL_KINDS % 8 * 8];
    } stripes[CALL_STRIPES];
    vel_histogram times[CALL_KINDS];
} vel_calls;

/* Enable counting permanently. Returns the counters at *at, allocating them if necessary, or NULL
 * if out of memory. */
vel_calls *calls_begin(vel_calls **at);
uint64_t calls_count(const vel_calls *c, vel_call kind);
VEL_INLINE vel_histogram *calls_times(vel_calls *c, vel_call kind) { return &c->times[kind]; }

/* Count a call made with the GIL held. Returns whether to time it even if it does not block. */
VEL_INLINE bool calls_add(vel_calls *c, vel_call kind) {
#ifdef VEL_FREE_THREADED
    return atomic_add_relaxed(&c->stripes[thread_stripe()].counts[kind], 1) % CALL_SAMPLE == 0;
#else
    uint64_t *count = &c->stripes[THREAD_STRIPES].counts[kind], before = atomic_get_relaxed(count);
    atomic_set_relaxed(count, before + 1);
    return before % CALL_SAMPLE == 0;
#endif
}
/* Undo calls_add, for an attempt that is repeated as another call. */
VEL_INLINE void calls_take_back(vel_calls *c, vel_call kind) {
#ifdef VEL_FREE_THREADED
    atomic_add_relaxed(&c->stripes[thread_stripe()].counts[kind], -1);
#else
    atomic_add_relaxed(&c->stripes[THREAD_STRIPES].counts[kind], -1);
#endif
}
/* calls_add at the start of a call. Returns the start time if the call is sampled, otherwise 0. */
VEL_INLINE int64_t calls_start(vel_calls *c, vel_call kind) {
    return vel_unlikely(c != NULL) && vel_unlikely(calls_add(c, kind)) ? clock_monotonic_ns() : 0;
}
/* Record the latency of a sampled call that did not block. */
VEL_INLINE void calls_end(vel_calls *c, vel_call kind, int64_t start) {
    histogram_add(&c->times[kind], clock_monotonic_ns() - start, CALL_SAMPLE);
}

/* The kind of call that a write is. `with_current`: the caller also requested the document. */
vel_call calls_kind(const vel_write *w, bool with_current);
/* Count a write that started at `now` (clock_wall_ns), and time it if it blocked or is sampled.
 * Requires the GIL. */
void calls_add_write(vel_calls *c, vel_call kind, int64_t now, bool waited);
/* Count and time a call that started at `start` in a thread without the GIL. */
void calls_add_detached(vel_calls *c, vel_call kind, int64_t start);

#endif
