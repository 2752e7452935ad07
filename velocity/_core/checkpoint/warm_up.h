/* warm_up.h: loads the documents that open left on disk, in the modes that keep all documents in
 * memory. Until warm-up completes, reading them works like a cache miss.
 *
 * Threads: one at a time, either the checkpointer or the thread that opens the engine.
 */
#ifndef VEL_WARM_UP_H
#define VEL_WARM_UP_H

#include "db/engine.h"

/* Whether documents remain to be loaded. Takes no lock. */
VEL_INLINE bool warm_up_is_due(const vel_engine *e) {
    return !engine_evicts(e) && !e->warm_up_failed && atomic_get_relaxed(&e->has_cold);
}
/* Load all documents in log order, calling `periodic` at intervals unless it is NULL. Returns
 * VEL_OK; VEL_E_CLOSED if the engine is closing; VEL_E_MEMORY_LIMIT if they exceed max_memory or
 * the container; or another VEL_E_*. Some may then have been loaded. Requires: no lock is held. */
vel_status warm_up_all(vel_engine *e, void (*periodic)(vel_engine *e), vel_error *error);

#endif
