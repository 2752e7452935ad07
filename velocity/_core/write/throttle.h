/* throttle.h: slows writers down while compaction is behind.
 *
 * Each byte written adds to a shared debt, and the write that makes it worth a sleep pays it, after
 * its commit. The price follows the measured speed of compaction, so it suits any disk. Nobody pays
 * while compaction makes no progress.
 *
 * Threads: any, unless noted.
 */
#ifndef VEL_THROTTLE_H
#define VEL_THROTTLE_H

#include "db/engine.h"

VEL_INLINE bool throttle_is_on(const vel_engine *e) {
    return vel_unlikely(atomic_get_relaxed(&e->throttle.slowdown) != 0);
}
/* Set the `slowdown` of a space_plan. */
void throttle_set(vel_engine *e, uint32_t slowdown);
void throttle_note_progress(vel_engine *e);
/* Call before and after a step of compaction, which has reclaimed `bytes` unless that is 0. */
void throttle_begin_step(vel_engine *e);
void throttle_end_step(vel_engine *e, uint64_t bytes);
/* While this is set, each synced segment of the log counts as progress. */
void throttle_await_syncs(vel_engine *e, bool awaits);

/* Charge a frame of `size` bytes, and set *delay to the ns that its writer owes. Returns VEL_OK, or
 * with `nonblock` VEL_BUSY instead of a delay. Requires: commit_lock. */
vel_status throttle_charge(vel_engine *e, uint64_t size, bool nonblock, int64_t *delay);
/* Pay a delay. Requires: no lock is held. */
void throttle_sleep(vel_engine *e, int64_t delay);

/* Between these calls, which nest, this thread's writes leave their delays unpaid. */
void throttle_begin_exemption(void);
void throttle_end_exemption(void);
/* Return the ns that were left unpaid since the last call, up to the longest delay. */
int64_t throttle_take_unpaid(vel_engine *e);

#endif
