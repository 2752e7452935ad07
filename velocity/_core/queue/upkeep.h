/* upkeep.h: the writes of a queue that no call requests: it promotes due jobs, gives the jobs of
 * a key their turns, and removes expired jobs and unused lease documents.
 *
 * It works in steps. Each takes commit_lock once, writes at most one document, and leaves a state
 * from which any later call can continue.
 *
 * Threads: any. Requires: engine_enter. Results: as in queue.h.
 */
#ifndef VEL_QUEUE_UPKEEP_H
#define VEL_QUEUE_UPKEEP_H

#include "queue/search.h"
#include "queue/turns.h"

#define UPKEEP_STEPS 256  /* of one call; a large document counts as several */
#define SHORT_STEPS 16    /* of a call that must not block */
#define STEP_BYTES ((size_t)16 << 10)  /* of a document, which cost as much as one step */

enum { UPKEEP_NOTES = 1, UPKEEP_TIMERS = 2, UPKEEP_SWEEP = 4, UPKEEP_ALL = 7 };

typedef struct queue_step queue_step;
/* Set s->id and s->change, under commit_lock. It runs again if the write must be retried, and must
 * then choose the same one. Returns VEL_END for progress without a write, and VEL_NOT_FOUND if
 * there is nothing to do. */
typedef vel_status (*step_plan)(queue_step *s);

struct queue_step {
    vel_queue *q;
    step_plan plan;
    int duties;       /* for upkeep_plan */
    bool is_optional; /* the queue can be drained without it (write/headroom.h) */
    bool is_rejected; /* the write of the current step has violated an index or a schema */
    const found_job *expired;  /* the job that the current step removes, or NULL */
    int64_t cost;     /* of all steps so far */
    found_job job, other;
    job_bytes id;
    job_change change;
    vel_buffer bytes;
    uint8_t few[512];
};

void step_open(queue_step *s, vel_queue *q, step_plan plan);
void step_close(queue_step *s);
/* Take one step. Returns VEL_OK also after VEL_END. */
vel_status step_run(queue_step *s);

/* Plans: for s->duties, and for the promotion of s->job, which is due. */
vel_status upkeep_plan(queue_step *s);
vel_status promotion_plan(queue_step *s);
/* The plan that removes s->job or s->other, which has expired. */
vel_status expiry_plan(queue_step *s, const found_job *job);
/* Remove the lease document of this id, if its job is no longer held. */
vel_status upkeep_lease(vel_queue *q, job_bytes id);
/* Take a limited number of steps. Returns VEL_END if more may remain. */
vel_status upkeep_run(vel_queue *q, int duties);
/* Follow up on the caller's own writes of `count` jobs. The next claim repeats what fails. */
void upkeep_follow(vel_queue *q, size_t count);

#endif
