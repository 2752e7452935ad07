/* check.h: checks that an engine's slab, hash tables, log, cache and counters are consistent.
 *
 * Debug builds only. Threads: requires commit_lock and no active reader.
 */
#ifndef VEL_CHECK_H
#define VEL_CHECK_H

#include "base/base.h"

struct vel_engine;

/* Returns VEL_OK; VEL_E_CORRUPT with *why; VEL_E_NOMEM. */
vel_status engine_check(struct vel_engine *e, const char **why);

#endif
