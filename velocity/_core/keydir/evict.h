/* evict.h: bounds the memory of hash tables, trees and the expiry heap in the bounded modes.
 *
 * They may use the part of the cache's budget that the cache leaves free, plus a fixed share.
 * Beyond that, the largest are evicted; the runs and write buffers hold all their contents
 * (db/keyspaces.h). Every thread that grows them calls evict_if_needed, so eviction cannot fall
 * behind.
 *
 * Threads: commit_lock.
 */
#ifndef VEL_EVICT_H
#define VEL_EVICT_H

#include "db/engine.h"

/* Bytes in use, excluding retired blocks, which are reclaimed anyway. */
VEL_INLINE uint64_t evict_memory_used(const vel_engine *e) {
    return e->slab.used + e->slab.charged - e->limbo.bytes;
}
VEL_INLINE bool evict_is_due(const vel_engine *e) {
    return vel_unlikely(evict_memory_used(e) > e->keyspaces.evict_at);
}
/* Requires: the caller no longer needs anything it faulted in, and no batch is being applied. A
 * suspended batch evicts for those that interleave, when it ends. */
VEL_INLINE void evict_if_needed(vel_engine *e) {
    engine_requires_lock(e);
    if (evict_is_due(e) && !engine_is_interleaving(e)) e->keyspaces.evict(e);
}
/* Make the next evict_if_needed run an eviction check even if memory has not grown. */
VEL_INLINE void evict_request(vel_engine *e) {
    engine_requires_lock(e);
    if (e->keyspaces.read && engine_bounds_tables(e)) e->keyspaces.evict_at = 0;
}

#endif
