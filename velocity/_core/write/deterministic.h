/* deterministic.h: the writes of an engine that only a replicated log changes.
 *
 * While e->marker is set, each batch has it as its last operation. So after a crash the database
 * knows exactly which entries of the log it holds. Only a thread whose clock is held may write, for
 * it applies the log.
 */
#ifndef VEL_DETERMINISTIC_H
#define VEL_DETERMINISTIC_H

#include "write/apply.h"

/* engine_apply or engine_apply_chosen (apply.h) for such an engine. */
vel_status apply_deterministic(vel_engine *e, vel_write *writes, size_t count, vel_choose choose,
                               void *context, int64_t now, int flags, vel_outcome *outcome,
                               vel_error *error);
/* Apply a batch to any engine. choose names the first operation's document, or is NULL. */
vel_status apply_batch(vel_engine *e, vel_write *writes, size_t count, vel_choose choose,
                       void *context, int64_t now, int flags, vel_outcome *outcome,
                       vel_error *error) VEL_ONE_COPY;

#endif
