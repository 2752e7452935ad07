/* events.h: applies events (states.h) to jobs whose ids are known.
 *
 * A claim can be undone even after its job has been promoted. The exception is a dead job with a
 * key and earlier attempts, because the next job of that key may have started.
 *
 * Threads: any. Requires: engine_enter. Results: as in queue.h.
 */
#ifndef VEL_QUEUE_EVENTS_H
#define VEL_QUEUE_EVENTS_H

#include "queue/queue.h"
#include "write/apply.h"

/* The job of an event. */
typedef struct {
    job_bytes id;
    job_bytes fields;  /* a valid body: of a new job, or to store with the event. May be empty */
    int64_t token;
    int64_t lease;     /* the length that EVENT_RENEW gives it */
    bool applied;      /* out */
} job_target;

/* Apply an event to each of at least one job, in one batch. A put applies to all or to none. Only a
 * put and an event that requires a token can have more than one job. */
vel_status jobs_apply(vel_queue *q, const job_event *event, job_target *jobs, size_t count);

/* engine_apply, for a batch that may have the kinds WRITE_DONE and WRITE_ENQUEUE. */
vel_status jobs_commit(vel_engine *e, vel_write *writes, size_t count, int64_t now, int flags,
                       vel_outcome *outcome, vel_error *error);

#endif
