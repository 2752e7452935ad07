/* job.h: jobs are requests that are not answered by the server's own thread. They wait in lanes.
 *
 * Thread-safe, but only one thread at a time uses a job.
 */
#ifndef VEL_JOB_H
#define VEL_JOB_H

#include "base/base.h"

typedef struct vel_job {
    struct vel_job *next;
    uint32_t slot, generation;  /* the connection, as the server counts them */
    uint32_t request;
    uint8_t kind;          /* of the request; once it is answered that of the reply, 0: none */
    const char *fault;     /* why the connection is to be ended instead; static, or NULL */
    struct vel_mail *mail; /* the mailbox that it came by, or NULL */
    bool synced;           /* the reply is there, and waits for the disk */
    uint64_t seq;          /* up to here */
    size_t held;           /* bytes of the request that the server counts */
    vel_buffer payload;
    vel_buffer reply;
} vel_job;

/* Make a job with a copy of the payload. NULL: no memory. */
vel_job *job_new(uint32_t request, uint8_t kind, const void *payload, size_t size);
void job_free(vel_job *job);

typedef struct {
    pthread_mutex_t lock;
    pthread_cond_t wake;
    vel_job *first, *last;
    uint32_t waiting;      /* threads */
    uint32_t count;        /* jobs */
    bool ended;
} vel_job_queue;

void job_queue_open(vel_job_queue *l);
/* Free a lane and the jobs that are left in it. Requires: nobody waits. */
void job_queue_close(vel_job_queue *l);
void job_queue_put(vel_job_queue *l, vel_job *job);
/* Take the oldest job, or all jobs as a list. Waits at most ns; below 0 it waits without end. NULL:
 * the time is over, or the lane has ended. */
vel_job *job_queue_take(vel_job_queue *l, int64_t ns, bool all);
/* Whether the next job would find no thread that waits for it. */
bool job_queue_is_backlogged(vel_job_queue *l);
/* End a lane: no thread waits any more. The jobs in it can still be taken. */
void job_queue_end(vel_job_queue *l);

#endif
