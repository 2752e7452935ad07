/* jobs.h: the writes of a job queue. py/api/queue/store.py defines their meaning, and executes the
 * calls that these functions decline.
 *
 * Each function returns VEL_OK; VEL_BUSY as the queue's mode specifies; or another status to
 * decline. Unless it returns VEL_OK, it has at most made due jobs ready. Times are in ns.
 *
 * Threads: any. Requires: engine_enter.
 */
#ifndef VEL_QUEUE_JOBS_H
#define VEL_QUEUE_JOBS_H

#include "queue/search.h"

/* An id, and an object of a message (value/value_inline.h), which need not be valid. */
typedef struct {
    const uint8_t *id, *fields, *fields_end;
    uint32_t id_size;
} job_input;

typedef struct { int64_t delay, at, ttl; } put_options;
/* Insert jobs atomically. *inserted is false if one of the ids exists. */
vel_status jobs_put(vel_queue *q, const job_input *jobs, uint32_t count, put_options options,
                    bool *inserted);

typedef struct {
    job_topics topics;
    int64_t count, lease, max_attempts, token;
} claim_options;
/* Make the due jobs ready, and claim up to `count`. Appends a list of a message to *out for each,
 * and returns their number in *claimed. */
vel_status jobs_claim(vel_queue *q, const claim_options *options, vel_buffer *out,
                      uint32_t *claimed);

/* If the job is held with this token, merge its fields and make it due after `delay`, or delete it
 * if `fields` is NULL. *held is whether it was. */
vel_status jobs_change(vel_queue *q, job_input job, int64_t token, int64_t delay, int64_t ttl,
                       bool *held);
/* Likewise, make its lease last at least `lease` from now. */
vel_status jobs_renew(vel_queue *q, job_input job, int64_t token, int64_t lease, bool *held);

#endif
