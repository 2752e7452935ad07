/* prune.h: frees what nobody reads, and entries that are stale.
 *
 * Threads: each function says what it requires.
 */
#ifndef VEL_PRUNE_H
#define VEL_PRUNE_H

#include "db/engine.h"

/* Wait for readers and free what was replaced or deleted before. Without the GIL. */
void engine_collect(vel_engine *e);
/* Take entries out of the heap whose documents were replaced or deleted, when they are the
 * majority. Requires commit_lock. */
void reap_prune(vel_engine *e);
/* Take entries out of the heap that are due at `now` and whose documents another process has
 * replaced or deleted. Requires commit_lock. */
void reap_follow(vel_engine *e, int64_t now);

#endif
