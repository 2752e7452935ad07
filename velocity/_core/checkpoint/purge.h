/* purge.h: removes the keys of deleted documents from the runs, for erasure or for disk space.
 *
 * Threads: any, without commit_lock. The functions take checkpoint_lock.
 */
#ifndef VEL_PURGE_H
#define VEL_PURGE_H

#include "db/engine.h"

/* Returns VEL_OK, with a warning if the disk has no space for it, or VEL_E_*. */
vel_status purge_runs(vel_engine *e, vel_error *error);
/* Purge them if most of their keys are deleted, and merges may not remove those. It first waits up
 * to five seconds for a running merge, and removes the inputs of finished ones. */
void purge_runs_for_space(vel_engine *e);

#endif
