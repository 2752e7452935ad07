/* commit.h: the work that every batch does when it acquires and releases commit_lock.
 *
 * Threads: any.
 */
#ifndef VEL_COMMIT_H
#define VEL_COMMIT_H

#include "db/yield.h"
#include "write/apply.h"

/* Acquire the lock if the engine accepts writes. The batch may be interleaving
 * (db/yield.h). Otherwise it may yield, unless `yielder` is NULL.
 * Returns VEL_OK with the lock held; VEL_BUSY as engine_apply does; VEL_E_*. */
vel_status commit_begin(vel_engine *e, vel_write *writes, size_t count, int flags,
                        vel_yielder *yielder, vel_error *error);
/* Until commit_release, a thread with the GIL reclaims memory without a barrier (heap/epoch.h). */
VEL_INLINE void commit_note_gil(vel_engine *e, int flags) {
#ifndef VEL_FREE_THREADED
    e->limbo.attached = (flags & APPLY_HAS_GIL) != 0;
#endif
}
/* Free temporary memory, release the lock, and wake the threads that now have work. next_expiry:
 * the earliest expiry before the batch. */
void commit_end(vel_engine *e, const vel_outcome *outcome, int64_t next_expiry);
/* The end of commit_end, which changes no table and moves no block. */
void commit_release(vel_engine *e, bool has_frames, int64_t next_expiry);

#endif
