/* waiters.h: the consumers that wait for the jobs of a queue.
 *
 * Each write that makes a job ready wakes the longest waiting consumer of its topic. Waking gives a
 * consumer nothing: it claims the job itself, so one that has gone takes none. The job timer
 * (queue/timer.h) handles due times, deadlines, and jobs whose consumer did not come.
 *
 * Threads: all functions require commit_lock, which guards all fields.
 */
#ifndef VEL_WAITERS_H
#define VEL_WAITERS_H

#include "db/job_fields.h"

struct vel_engine;
struct vel_collection;

/* The values are sent between processes. */
typedef enum {
    WAIT_NOTHING = 0,
    WAIT_READY = 1,  /* a claim may succeed, or will report an error */
    WAIT_DUE = 2     /* a job or a schedule is due, which a claim must handle */
} wait_outcome;

typedef struct vel_waiter {
    struct vel_waiter *before, *after;
    struct vel_collection *collection;  /* NULL unless it is waiting */
    job_topics topics;                  /* borrowed */
    int64_t deadline;                   /* monotonic ns; INT64_MAX: none */
    /* Called once, under commit_lock and possibly with the GIL. It must not block. */
    void (*wake)(struct vel_waiter *w, wait_outcome outcome);
} vel_waiter;

/* The waiters of one collection, oldest first. The times are valid only while there are any. */
typedef struct {
    vel_waiter *first;   /* whose `before` is the last */
    int64_t due;         /* engine_now: no job falls due earlier */
    int64_t recheck_at;  /* monotonic ns: when to look for unclaimed jobs; INT64_MAX: never */
} vel_waiters;

typedef struct {
    pthread_t thread;
    pthread_mutex_t sleep_lock;  /* a leaf lock, for `wake` */
    pthread_cond_t wake;
    bool started, stopped;
    int64_t due, at;      /* the thread wakes at the earlier of these: engine_now, monotonic ns */
} vel_job_timer;

/* Wake the timer's thread. */
void job_timer_wake(struct vel_engine *e);
/* Append a waiter. `due`: the earliest due time in the collection. */
void waiters_add(struct vel_engine *e, struct vel_collection *c, vel_waiter *w, int64_t due);
/* Remove a waiter and call its `wake`. Does nothing unless it is waiting. */
void waiters_wake(struct vel_engine *e, vel_waiter *w, wait_outcome outcome);
void waiters_wake_all(struct vel_engine *e, struct vel_collection *c);
/* React to a job that has been written. */
void waiters_notify(struct vel_engine *e, struct vel_collection *c, const job_view *job);
/* Have the timer examine the collection at this time at the latest, if it has waiters. */
void waiters_lower_due(struct vel_engine *e, struct vel_collection *c, int64_t due);
/* Have the timer examine the collection again soon. */
void waiters_recheck(struct vel_engine *e, struct vel_collection *c);

#endif
