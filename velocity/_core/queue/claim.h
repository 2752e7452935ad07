/* claim.h: claims the jobs of a queue.
 *
 * Threads: any. Requires: engine_enter. Results: as in queue.h.
 */
#ifndef VEL_QUEUE_CLAIM_H
#define VEL_QUEUE_CLAIM_H

#include "queue/queue.h"

typedef struct {
    job_topics topics;
    int64_t count;
    job_claim claim;
    bool checks_schedules;
    bool for_message;  /* the result has inline names (value/value_inline.h) */
} claim_options;

/* Do some upkeep, claim up to `count` jobs, and append the result of `_queue_take` to *out
 * (docs/internals/wire-protocol.md).
 *
 * With `checks_schedules`, it returns VEL_END if one is due. Without that and with a count of 0, it
 * returns VEL_END if more keys may need their upkeep. With `for_message`, it returns VEL_MISMATCH
 * for a job that Python must encode. Unless it returns VEL_OK, it has claimed none. */
vel_status jobs_claim(vel_queue *q, const claim_options *options, vel_buffer *out);

#endif
