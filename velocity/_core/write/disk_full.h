/* disk_full.h: retries batches that failed on a full disk.
 *
 * Threads: any, with no engine lock held.
 */
#ifndef VEL_DISK_FULL_H
#define VEL_DISK_FULL_H

#include "write/apply.h"

typedef struct {
    uint64_t reclaims_seen;  /* UINT64_MAX before the first failure */
    uint8_t futile_passes;   /* consecutive ones that have reclaimed nothing */
    uint64_t size;           /* of the refused frame */
    bool borrows;            /* the batch may use the reserve */
} disk_full_state;

/* How a batch may use the reserve. Requires: commit_lock. */
VEL_INLINE reserve_use disk_full_reserve_use(const vel_engine *e, bool only_deletes, int flags) {
    engine_requires_lock(e);
    if (only_deletes) return RESERVE_DELETES;
    bool changes_jobs = flags & (APPLY_HEADROOM | APPLY_DRAINS) && e->log.has_queue;
    return changes_jobs ? RESERVE_JOBS : RESERVE_UNUSED;
}

/* Call it when a batch fails with VEL_E_IO. Returns whether it may succeed now, because compaction
 * has reclaimed space. */
bool disk_full_retry(vel_engine *e, int flags, disk_full_state *state, const vel_error *error);

#endif
