/* yield.h: lets small batches commit in the middle of a large one, if their collections differ.
 *
 * A batch that may yield calls yield_step between its operations. If a thread has been waiting to
 * interleave, the batch suspends commit_lock (base/commit_lock.h). That thread then runs its own
 * critical section, so its request mark, write locks and limits apply as usual.
 *
 * A suspended batch has plans, reservations and a partial publication in its own collections,
 * including those that it only checks. An interleaving thread leaves them intact:
 *   - It uses none of those collections. It may use the log, the slab and the cache's queues.
 *   - It has its own scratch, index batch, list of batch_seq.h and overlay (publication.h).
 *   - Its writes are synced by a thread of their own, because the flusher may wait (wake.h).
 *   - It does not evict, defragment, flush, rebuild or trim the undo entries. The memory that it
 *     may add is therefore limited, and a batch that needs one of these is repeated exclusively.
 *
 * The order of the log stays the only order. A batch does not yield from log_begin until its frame
 * is complete, and in that time also takes its timestamps, its undo entries and its place in the
 * change ring, and becomes visible. So the log has no holes, the batches that interleave before
 * that point precede it in every respect, and the later ones follow it.
 *
 * The batch lends the lock instead of applying the other thread's writes, so that syncs can
 * interleave in the same way. The cost is two context switches per suspension.
 *
 * Threads: commit_lock, unless stated otherwise.
 */
#ifndef VEL_YIELD_H
#define VEL_YIELD_H

#include "db/engine.h"

#define INTERLEAVED_MAX 1024u                    /* operations */
#define INTERLEAVED_BYTES_MAX ((uint64_t)4 << 20)  /* of the bodies of several operations */

/* Whether a batch is too large to interleave. */
bool batch_is_large(const vel_write *writes, size_t count);

/* --- the batch that yields -------------------------------------------------------------------- */

/* It stays in place from yield_begin to yield_end. */
typedef struct vel_yielder {
    const vel_write *writes;
    size_t count;
    int64_t due;        /* monotonic ns: when the waiting threads get their turn; 0: none waits */
    uint64_t steps;     /* counted only for yield_interval_set */
    bool is_large, has_yielded;
    int64_t allowance;  /* bytes that interleaving threads may still add */
    /* The engine's fields of these names, while it is suspended: */
    vel_buffer scratch;
    vel_collection *first_in_batch;
} vel_yielder;

/* Requires: commit_lock_may_suspend. */
void yield_begin(vel_engine *e, vel_yielder *y, const vel_write *writes, size_t count);
void yield_end(vel_engine *e);
VEL_INLINE bool yield_is_allowed(const vel_engine *e) { return vel_unlikely(e->yielding.batch); }
VEL_INLINE bool yield_has_suspended(const vel_engine *e) {
    return yield_is_allowed(e) && e->yielding.batch->has_yielded;
}

/* Release commit_lock to the threads that interleave, until yield_resume with the result.
 * Requires: yield_begin, and not pinned. */
vel_yielder *yield_suspend(vel_engine *e);
/* Takes commit_lock. */
void yield_resume(vel_engine *e, vel_yielder *y);

extern uint32_t yield_interval;  /* atomic */
/* For tests: suspend every batch that may yield after this many steps, and pass PAUSE_BATCH with
 * the phase as its path (log/faults.h). So that it can, even one that is not large waits for the
 * threads that are ahead. 0 restores the default. Any thread. */
VEL_INLINE void yield_interval_set(uint32_t steps) { atomic_set_relaxed(&yield_interval, steps); }

/* The slow path of yield_step. */
void yield_if_due(vel_engine *e, const char *phase) __attribute__((cold));
/* A point at which the running batch can be suspended. Has no effect unless it may yield. */
VEL_INLINE void yield_step(vel_engine *e, const char *phase) {
    if (vel_unlikely(commit_lock_is_wanted(&e->commit_lock) | atomic_get_relaxed(&yield_interval)))
        yield_if_due(e, phase);
}

/* --- the threads that interleave -------------------------------------------------------------- */

/* Identifies the suspended batch; 0: none. */
VEL_INLINE uint32_t suspended_batch(const vel_engine *e) {
    return engine_is_interleaving(e) ? e->commit_lock.finishes + 1 : 0;
}
/* Whether it uses a collection. */
VEL_INLINE bool collection_is_suspended(const vel_engine *e, const vel_collection *c) {
    return engine_is_interleaving(e) && c->suspension == suspended_batch(e);
}
/* Takes commit_lock for work on these collections alone, so a suspended batch delays it only if it
 * uses one of them. Returns as commit_lock_acquire. */
vel_status interleave_collections(vel_engine *e, vel_collection *const *collections, size_t count,
                                  bool nonblock);
VEL_INLINE void interleave_collection(vel_engine *e, vel_collection *c) {
    (void)interleave_collections(e, &c, 1, false);
}

/* After commit_lock_interleave has found a suspended batch, whether a batch that is not large may
 * be applied at once. If so, the caller must apply it. */
bool interleave_admit(vel_engine *e, const vel_write *writes, size_t count);

/* While this is set, the thread applies only batches that can interleave. A large one, or one that
 * would wait for the end of a suspended one, returns VEL_BUSY. Neither function needs the lock. */
void interleave_decline_waits(bool declines);
bool interleave_declines_waits(void);

/* If an interleaving read has failed in a way that keyspaces_repair handles, wait until the lock is
 * exclusive. Returns whether it did, so that the caller repeats the read. */
bool interleave_end_for_repair(vel_engine *e, vel_status status);

#endif
