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

#endif
