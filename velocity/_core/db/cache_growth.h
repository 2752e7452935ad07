/* cache_growth.h: sizes the cache of the memory-first mode in a container.
 *
 * Such an engine keeps its records in the cache's queues, but evicts nothing at first. It raises
 * the cache's budget in steps instead, for as long as the container has the memory. Until then it
 * runs as it does without a container: warm-up loads everything, scans read in memory order, and
 * reads leave no trace in the cache. When a step is denied it has *outgrown* its memory, and runs
 * as in the persistent mode until it is closed. The budget can still rise. It falls, though not
 * below its first value, when others have taken half of the memory that the engine leaves free.
 *
 * The container's memory is measured at each step, so the application, other databases and other
 * processes all count.
 *
 * Threads: commit_lock, unless noted.
 *
 * Ordering: `has_cold` and `evicts` are set before the first eviction releases a slot. A reader
 * that assumes that nothing is evicted therefore loads `evicts` after it has acquired the slots.
 */
#ifndef VEL_CACHE_GROWTH_H
#define VEL_CACHE_GROWTH_H

#include "db/engine.h"

/* The budget at open, and the most that it can become, in a container of `limit` bytes. */
VEL_INLINE uint64_t cache_growth_first(uint64_t limit) { return limit / 8; }
uint64_t cache_growth_most(uint64_t limit);
/* The part of the budget that cached columns and packed keydirs may share. They are outside the
 * slab, which does not release the memory of the records that they displace at once. */
VEL_INLINE uint64_t cache_budget_outside_slab(const vel_engine *e) {
    uint64_t limit = e->options.container_limit;
    return limit ? cache_growth_first(limit) : cache_budget(&e->cache);
}

/* Raise the budget to at least `needed` bytes, or as far as possible. Returns whether it is that
 * large. Other engines keep their budget. */
bool cache_grow(vel_engine *e, uint64_t needed);
/* Begin to evict. Call it before anything is evicted. */
void cache_outgrow(vel_engine *e);
/* Takes no lock. */
VEL_INLINE bool cache_has_outgrown(const vel_engine *e) {
    return e->options.container_limit && engine_evicts(e);
}

/* The budget that the container can afford, or UINT64_MAX if it is not short of memory. Requires:
 * the engine has outgrown it, and no lock is held. */
uint64_t cache_shrink_target(vel_engine *e);
/* Lower the budget a little toward `target`, and evict. Returns false if it was low enough. */
bool cache_shrink_step(vel_engine *e, uint64_t target);

#endif
