/* workers.c: the threads that handle slow requests, and the thread that waits for syncs. */
#include "base/thread.h"
#include "db/yield.h"
#include "index/index.h"
#include "serve/connection.h"
#include "write/apply.h"

#define SHORT_WRITE_MAX ((size_t)128 << 10)  /* bytes of a request */

void server_done(vel_server *s, vel_job *job) {
    job_queue_put(&s->done, job);
    poller_wake(s->poller);
}

vel_status job_execute(vel_server *s, vel_job *job, handler_result *result, vel_error *error) {
    vel_message m = {job->request, job->kind, job->payload.data, job->payload.size};
    mark_enter(mark_of(s, job->slot));
    vel_status status =
        server_handle(s, &m, job->roles, MODE_BLOCKING, &job->reply, result, &job->timing, error);
    mark_leave();
    return status;
}

vel_job_queue *job_complete(vel_server *s, vel_job *job) {
    if (job->kind != FRAME_CALL) return &s->done;
    if (!job->reply.size) {  /* applied, but no memory for the reply */
        const vel_buffer *unknown = &s->options.refusals[REFUSE_FULL];
        buffer_free(&job->reply);
        (void)buffer_copy(&job->reply, unknown->data, unknown->size);
        job->kind = FRAME_ERROR;
        return &s->done;
    }
    job->kind = FRAME_RESULT;
    job->slow_ns = query_timing_end(s->handler->engine, job->timing);
    return job->slow_ns ? &s->calls : &s->done;
}

static void complete(vel_server *s, vel_job *job) {
    if (job_complete(s, job) == &s->done) server_done(s, job);
    else job_queue_put(&s->calls, job);
}

/* Returns false, with nothing done, if the thread declines a wait that the job needs. A failed
 * request goes to the `calls` queue, where Python repeats it and raises the error. */
static bool handle_job(vel_server *s, vel_job *job) {
    vel_engine *e = s->handler->engine;
    handler_result result = {0};
    vel_error error;
    /* A client that has gone has reported its waiting writes as failed, and may send newer ones. */
    if (!server_is_connected(s, job->slot, job->generation)) {
        server_done(s, job);
        return true;
    }
    error_begin(&error);
    job->reply.size = 0;
    vel_status status = engine_enter(e);
    if (!status) {
        status = job_execute(s, job, &result, &error);
        if (!status && result.seq && e->options.sync_writes) {
            job->seq = result.seq;
            job_queue_put(&s->synced.queue, job);
            return true;
        }
        engine_leave(e);
        if (status == VEL_E_UNIQUE) index_conflict_free(error.conflict);
    }
    if (!status || result.applied) complete(s, job);
    else if (status == VEL_BUSY && !write_locks_may_wait()) return false;
    else job_queue_put(&s->calls, job);
    return true;
}

static void *read_main(void *context) {
    worker_pool *pool = context;
    for (vel_job *job; (job = job_queue_take(&pool->queue, -1, false));)
        handle_job(pool->server, job);
    return NULL;
}

/* A thread for one connection whose write is large, or waits for a write lock or a large batch. The
 * connection's later jobs follow that write, so they keep their order. The thread exits when none
 * is left. */
typedef struct lock_waiter {
    struct lock_waiter *next;
    vel_server *server;
    uint32_t slot;
    uint32_t pending;  /* atomic: unfinished jobs; it never rises from 0 */
    vel_job_queue queue;
    pthread_t thread;
} lock_waiter;

static void *waiter_main(void *context) {
    lock_waiter *w = context;
    do handle_job(w->server, job_queue_take(&w->queue, -1, false));
    while (__atomic_sub_fetch(&w->pending, 1, __ATOMIC_ACQ_REL));
    return NULL;
}

static void waiter_free(lock_waiter *w) {
    job_queue_close(&w->queue);
    free(w);
}

/* Add a waiter for a job to a list. Returns false if there is no memory or thread for it. */
static bool waiter_start(vel_server *s, lock_waiter **list, vel_job *job) {
    lock_waiter *w = malloc(sizeof *w);
    if (!w) return false;
    *w = (lock_waiter){.next = *list, .server = s, .slot = job->slot, .pending = 1};
    job_queue_open(&w->queue);
    if (thread_start(&w->thread, waiter_main, w)) {
        waiter_free(w);
        return false;
    }
    job_queue_put(&w->queue, job);
    *list = w;
    return true;
}

/* Pass a job to a waiter. Returns false if that has finished. */
static bool waiter_add(lock_waiter *w, vel_job *job) {
    uint32_t pending = atomic_get_acquire(&w->pending);
    while (pending && !__atomic_compare_exchange_n(&w->pending, &pending, pending + 1, false,
                                                   __ATOMIC_ACQ_REL, __ATOMIC_ACQUIRE)) {}
    if (pending) job_queue_put(&w->queue, job);
    return pending != 0;
}

/* Remove the waiters that have finished from a list, or wait for all and remove them. */
static void waiters_join(lock_waiter **list, bool all) {
    for (lock_waiter *w; (w = *list);) {
        if (!all && atomic_get_acquire(&w->pending)) {
            list = &w->next;
        } else {
            *list = w->next;
            pthread_join(w->thread, NULL);
            waiter_free(w);
        }
    }
}

/* Returns false, with nothing done, if a job would take long. */
static bool handle_if_short(vel_server *s, vel_job *job) {
    if (job->payload.size > SHORT_WRITE_MAX) return false;
    write_locks_decline_waits(true);
    interleave_decline_waits(true);
    bool handled = handle_job(s, job);
    interleave_decline_waits(false);
    write_locks_decline_waits(false);
    return handled;
}

/* The thread serves many connections, so it leaves long jobs to other threads. */
static void *write_main(void *context) {
    worker_pool *pool = context;
    vel_server *s = pool->server;
    lock_waiter *waiters = NULL;
    for (vel_job *job; (job = job_queue_take(&pool->queue, -1, false));) {
        waiters_join(&waiters, false);
        lock_waiter *w = waiters;
        while (w && w->slot != job->slot) w = w->next;
        if (w && waiter_add(w, job)) continue;
        if (!handle_if_short(s, job) && !waiter_start(s, &waiters, job)) handle_job(s, job);
    }
    waiters_join(&waiters, true);
    return NULL;
}

/* Group commit: one sync covers all earlier writes. A write whose sync failed has been rolled back,
 * and goes to the `calls` queue, where Python repeats it and raises the error. */
static void *sync_main(void *context) {
    vel_server *s = ((worker_pool *)context)->server;
    vel_engine *e = s->handler->engine;
    vel_error error;
    vel_job *first;
    while ((first = job_queue_take(&s->synced.queue, -1, true))) {
        uint64_t newest = 0;
        for (vel_job *job = first; job; job = job->next)
            if (job->seq > newest) newest = job->seq;
        error_begin(&error);
        (void)engine_wait_synced(e, newest, &error);  /* each job checks its own result below */
        for (vel_job *job = first, *next; job; job = next) {
            next = job->next;
            vel_status status = engine_wait_synced(e, job->seq, &error);
            engine_leave(e);
            if (!status) {
                complete(s, job);
            } else {
                buffer_free(&job->reply);
                job_queue_put(&s->calls, job);
            }
        }
    }
    return NULL;
}

/* Start up to `count` threads. Returns whether there is one. */
static bool pool_start(vel_server *s, worker_pool *pool, void *(*main)(void *), uint32_t count) {
    pool->server = s;
    while (pool->count < count && !thread_start(&pool->threads[pool->count], main, pool))
        pool->count++;
    return pool->count != 0;
}

/* Wait until the queued jobs are finished. */
static void pool_stop(worker_pool *pool) {
    job_queue_end(&pool->queue);
    for (uint32_t i = 0; i < pool->count; i++) pthread_join(pool->threads[i], NULL);
}

vel_status workers_start(vel_server *s) {
    if (s->options.forwards) return VEL_OK;
    bool syncs = s->handler->engine->options.sync_writes;
    bool started = (!syncs || pool_start(s, &s->synced, sync_main, 1)) &&
                   pool_start(s, &s->waits, parked_main, 1) &&
                   pool_start(s, &s->reads, read_main, POOL_THREADS_MAX);
    for (uint32_t i = 0; i < WRITE_POOLS && started; i++)
        started = pool_start(s, &s->writes[i], write_main, 1);
    return started ? VEL_OK : VEL_E_NOMEM;
}

void workers_stop(vel_server *s) {
    pool_stop(&s->reads);
    for (uint32_t i = 0; i < WRITE_POOLS; i++) pool_stop(&s->writes[i]);
    pool_stop(&s->waits);
    pool_stop(&s->synced);
}
