/* recovery.h: brings an engine to the state that its directory holds.
 *
 * Threads: the one that opens the engine, which nobody else can see yet.
 */
#ifndef VEL_RECOVERY_H
#define VEL_RECOVERY_H

#include "db/engine.h"

/* Refuse a directory that may not become a database, leaving nothing in it. It runs before the lock
 * is taken, so engine_recover checks again. */
vel_status engine_refuse_foreign(vel_engine *e, vel_error *error);
vel_status engine_recover(vel_engine *e, vel_error *error);

#endif
