/* disk_full.h: retries batches that failed on a full disk.
 *
 * On a cluster node, the disk is full for local and eventual collections once its free space is
 * down to a *floor*. The rest is for the entries of the Raft log, which no node may refuse. In
 * the replica, the floor limits only preallocation and merges of runs.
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
    uint64_t floor;          /* the free bytes that it must leave */
    bool borrows;            /* the batch may use the reserve */
} disk_full_state;

/* How a batch may use the reserve. Requires: commit_lock. */
VEL_INLINE reserve_use disk_full_reserve_use(const vel_engine *e, bool only_deletes, int flags) {
    engine_requires_lock(e);
    if (only_deletes) return RESERVE_DELETES;
    bool changes_jobs = flags & (APPLY_HEADROOM | APPLY_DRAINS) && e->log.has_queue;
    return changes_jobs ? RESERVE_JOBS : RESERVE_UNUSED;
}

/* The part of the floor that a batch must leave free, given its use of the reserve. */
uint64_t disk_full_floor(const vel_engine *e, const vel_write *writes, size_t count,
                         reserve_use use);
void disk_full_set_floor(vel_engine *e, uint64_t bytes);
/* Wait until compaction has freed some space, as a batch on a full disk does. With `thorough`, it
 * rewrites segments with little garbage too. Returns false if a complete pass has freed none. */
bool disk_full_reclaim(vel_engine *e, bool thorough);

/* Call it when a batch fails with VEL_E_IO. Returns whether it may succeed now, because compaction
 * has reclaimed space. */
bool disk_full_retry(vel_engine *e, int flags, disk_full_state *state, const vel_error *error);

#endif
