/* compaction.h: reclaims the space of overwritten and deleted records, and compresses the others.
 * This module starts the passes (pass.h), and retries those that fail.
 *
 * Threads: one pass runs at a time. Call without the GIL and without any lock.
 */
#ifndef VEL_COMPACTION_H
#define VEL_COMPACTION_H

#include "compaction/pass.h"

/* Remove all garbage and all expired documents from the log and the runs, compress the log, and
 * erase the unused field names. *reclaimed is set to the bytes by which the log has shrunk. */
vel_status engine_compact(vel_engine *e, uint64_t *reclaimed, vel_error *error);
/* Run a pass for `demand` (log/space_policy.h) and for that of the writers on a full disk. */
vel_status compaction_run(vel_engine *e, unsigned demand, pass_result *result, vel_error *error);
/* Set the throttle, and wake the compactor if a step is due. Returns whether to call it again
 * later, even if nothing is written. */
bool compaction_review(vel_engine *e);
/* Free the buffer that passes keep, because faulting it in costs as much as filling it. */
void compaction_free_buffer(vel_engine *e);

/* Call right after the engine is opened. */
void compaction_begin(vel_engine *e);
/* Start a pass in the background if an earlier one failed and its backoff has elapsed. Schedules
 * another call (background_retry_later) while a retry is pending. */
void compaction_retry(vel_engine *e);

#endif
