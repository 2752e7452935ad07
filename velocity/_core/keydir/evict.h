/* evict.h: bounds the memory of tables, trees and expiries in the bounded modes.
 *
 * They may take what the cache leaves free of its budget, and a share more. Beyond that the largest
 * leave memory; the runs and the journals have all of them (keyspaces.h). Whoever makes them grow
 * calls shed, so no thread can fall behind.
 *
 * Threads: commit_lock.
 */
#ifndef VEL_EVICT_H
#define VEL_EVICT_H

#include "db/engine.h"

#define EVICT_SHARE 4u  /* of the cache's budget */

/* Bytes in use, without retired blocks: those go by themselves. */
VEL_INLINE uint64_t evict_memory_used(const vel_engine *e) {
    return e->slab.used + e->slab.charged - e->limbo.bytes;
}
/* Requires: the caller needs nothing that it has brought in, and no batch is being applied. */
VEL_INLINE void evict_if_needed(vel_engine *e) {
    engine_requires_lock(e);
    if (vel_unlikely(evict_memory_used(e) > e->keyspaces.evict_at)) e->keyspaces.evict(e);
}
/* Let the next call of shed look, whether memory has grown or not. */
VEL_INLINE void evict_request(vel_engine *e) {
    engine_requires_lock(e);
    if (e->keyspaces.read && engine_evicts_tables(e)) e->keyspaces.evict_at = 0;
}

#endif
