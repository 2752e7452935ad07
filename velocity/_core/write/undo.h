/* undo.h: rolls back writes whose sync failed, in sync_writes mode.
 *
 * Threads: commit_lock.
 */
#ifndef VEL_UNDO_H
#define VEL_UNDO_H

#include "db/engine.h"

/* After a failed sync, roll back every write that is not durable. Requires commit_lock. */
void engine_undo(vel_engine *e);
/* Retire the undo entries and old blocks of writes that have become durable. It does nothing
 * in a thread that interleaves (db/yield.h). Requires commit_lock. */
void engine_undo_trim(vel_engine *e);
/* engine_undo_trim, and then engine_collect. Takes commit_lock itself. Without the GIL. */
void engine_undo_collect(vel_engine *e);
/* Reserve `count` more undo entries. Returns VEL_OK or VEL_E_NOMEM. Requires commit_lock. */
vel_status engine_undo_reserve(vel_engine *e, size_t count);

#endif
