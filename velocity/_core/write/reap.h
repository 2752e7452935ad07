/* reap.h: removes expired documents.
 *
 * Threads: one at a time; the function takes the locks.
 */
#ifndef VEL_REAP_H
#define VEL_REAP_H

#include "db/engine.h"

/* Remove one batch of the documents that are due at `now`. *more: further documents are due. Takes
 * reap_lock and commit_lock. Without the GIL. */
vel_status engine_reap(vel_engine *e, int64_t now, bool *more, vel_error *error);
/* Remove all documents of a deterministic engine that are due at `now`, in order of collection and
 * id, so that every replica has the same changes. engine_reap removes none there. Without the GIL.
 */
vel_status engine_reap_ordered(vel_engine *e, int64_t now, vel_error *error);

#endif
