/* deterministic.h: the write path of an engine that is changed only by a replicated log.
 *
 * While e->marker (the applied-position marker) is set, it is appended to every batch. So after a
 * crash the database records exactly which log entries it contains. Only the thread that applies
 * the log may write; it has a fixed time (clock_set_fixed), and a replica also requires
 * engine_set_applier.
 */
#ifndef VEL_DETERMINISTIC_H
#define VEL_DETERMINISTIC_H

#include "write/apply.h"

/* engine_apply or engine_apply_chosen (apply.h) for such an engine. */
vel_status apply_deterministic(vel_engine *e, vel_write *writes, size_t count, vel_choose choose,
                               void *context, int64_t now, int flags, vel_outcome *outcome,
                               vel_error *error);
/* Apply a batch to any engine. `choose` selects the first operation's document, or is NULL. */
vel_status apply_batch(vel_engine *e, vel_write *writes, size_t count, vel_choose choose,
                       void *context, int64_t now, int flags, vel_outcome *outcome,
                       vel_error *error) VEL_ONE_COPY;

#endif
