/* lifecycle.h: opens and closes an engine.
 *
 * Threads: each function says what it requires.
 */
#ifndef VEL_LIFECYCLE_H
#define VEL_LIFECYCLE_H

#include "db/engine.h"

/* Open an engine. The caller frees *out by engine_free. Errors: VEL_E_LOCKED (error->offset is the
 * holder's pid), VEL_E_CORRUPT, VEL_E_IO, VEL_E_NOMEM, VEL_E_MEMORY_LIMIT, VEL_E_INVALID (a
 * directory that is not ours). Takes as long as recovery. Without the GIL. */
vel_status engine_open(const vel_options *options, vel_engine **out, vel_error *error);
/* Sync, seal, write the manifest, stop threads, give memory back. Idempotent: VEL_E_CLOSED the
 * second time, once the first is done. Everything is released also when it returns an I/O error. In
 * a forked child it only marks the copy closed. Without the GIL. */
vel_status engine_close(vel_engine *e, vel_error *error);
/* Requires: closed, no call inside. Needs an attached thread state (names hold str objects). */
void engine_free(vel_engine *e);

#endif
