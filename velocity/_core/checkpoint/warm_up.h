/* warm_up.h: brings the documents into memory that opening has left on disk, in the modes that keep
 * all of them there. Until that is done they are read like documents that a cache lacks.
 *
 * Threads: one at a time: the keeper, or the thread that opens the engine.
 */
#ifndef VEL_WARM_UP_H
#define VEL_WARM_UP_H

#include "db/engine.h"

/* Whether there is something to bring. Takes no lock. */
VEL_INLINE bool warm_up_is_due(const vel_engine *e) {
    return !e->options.bounded && !e->warm_up_failed && atomic_get_relaxed(&e->has_cold);
}
/* Bring all documents in, in the order of the log. `periodic` is called now and then, unless NULL.
 * Returns VEL_OK; VEL_E_CLOSED: the engine is being closed; VEL_E_*: it is as before, or has some
 * more. Requires: no lock. */
vel_status warm_up_all(vel_engine *e, void (*periodic)(vel_engine *e), vel_error *error);

#endif
