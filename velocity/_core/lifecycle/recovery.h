/* recovery.h: recovers an engine's state from its directory.
 *
 * Threads: the thread that opens the engine, before any other can access it.
 */
#ifndef VEL_RECOVERY_H
#define VEL_RECOVERY_H

#include "db/engine.h"

/* Reject a directory that must not become a database, without creating anything in it. This runs
 * before the directory is locked, so engine_recover checks again. */
vel_status engine_refuse_foreign(vel_engine *e, vel_error *error);
vel_status engine_recover(vel_engine *e, vel_error *error);

#endif
