/* lifecycle.h: opens and closes an engine.
 *
 * Threads: see the requirements of each function.
 */
#ifndef VEL_LIFECYCLE_H
#define VEL_LIFECYCLE_H

#include "db/engine.h"

/* Open an engine, which includes recovery. The caller frees *out with engine_free. Errors:
 * VEL_E_LOCKED (error->offset is the owner's pid), VEL_E_CORRUPT, VEL_E_IO, VEL_E_NOMEM,
 * VEL_E_MEMORY_LIMIT, VEL_E_INVALID (the directory is not a database). Call without the GIL. */
vel_status engine_open(const vel_options *options, vel_engine **out, vel_error *error);
/* Stop the threads, sync and seal the log, write the manifest and free memory. Idempotent: a second
 * call waits for the first and returns VEL_E_CLOSED. Everything is released even if an I/O error is
 * returned. In a forked child it only marks the copy as closed. Call without the GIL. */
vel_status engine_close(vel_engine *e, vel_error *error);
/* Requires: closed, no active calls, and an attached thread state (names hold str objects). */
void engine_free(vel_engine *e);

#endif
