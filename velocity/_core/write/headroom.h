/* headroom.h: memory beyond the budget for the state changes of existing jobs and locks, so that a
 * full database keeps its leases and its queues can be drained.
 *
 * The bound applies to the bytes in use after a write, so a job of any size can be replaced.
 *
 * Threads: any, unless noted.
 */
#ifndef VEL_HEADROOM_H
#define VEL_HEADROOM_H

#include "db/engine.h"
#include "index/index.h"

#define HEADROOM_BYTES_MAX ((uint64_t)4 << 20)

VEL_INLINE uint64_t headroom_size(const vel_engine *e) {
    uint64_t part = e->options.max_memory / 16;
    return part < HEADROOM_BYTES_MAX ? part : HEADROOM_BYTES_MAX;
}

/* Whether the bytes in use may grow by `growth`. The second half is only for writes without which
 * a queue cannot be `drained`; others pass NULL. Such a queue's index pages may also become half
 * empty, as its jobs move, and kept jobs need expiry entries. That cannot prevent an open, which
 * counts only documents. Requires: commit_lock. */
VEL_INLINE bool headroom_allows(const vel_engine *e, const vel_collection *drained,
                                int64_t growth) {
    engine_requires_lock(e);
    uint64_t limit = e->slab.budget + headroom_size(e) / (drained ? 1 : 2);
    if (drained) limit += index_memory(drained) / 2 + e->expiry.charged;
    return growth <= 0 || slab_in_use(&e->slab) + (uint64_t)growth <= limit;
}

#endif
