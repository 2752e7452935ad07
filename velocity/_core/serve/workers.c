/* workers.c: the threads that handle slow requests, and the thread that waits for syncs. */
#include "base/thread.h"
#include "index/index.h"
#include "serve/connection.h"
#include "write/apply.h"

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

/* A failed request goes to the `calls` queue, where Python repeats it and raises the error. */
static void handle_job(vel_server *s, vel_job *job) {
    vel_engine *e = s->handler->engine;
    handler_result result = {0};
    vel_error error;
    error_begin(&error);
    vel_status status = engine_enter(e);
    if (!status) {
        status = job_execute(s, job, &result, &error);
        if (!status && result.seq && e->options.sync_writes) {
            job->seq = result.seq;
            job_queue_put(&s->synced.queue, job);
            return;
        }
        engine_leave(e);
        if (status == VEL_E_UNIQUE) index_conflict_free(error.conflict);
    }
    if (!status || result.applied) complete(s, job);
    else job_queue_put(&s->calls, job);
}

static void *slow_main(void *context) {
    worker_pool *pool = context;
    vel_job *job;
    while ((job = job_queue_take(&pool->queue, -1, false))) {
        if (job->withdrawn) server_done(pool->server, job);
        else handle_job(pool->server, job);
    }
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
                   pool_start(s, &s->reads, slow_main, POOL_THREADS_MAX);
    for (uint32_t i = 0; i < WRITE_POOLS && started; i++)
        started = pool_start(s, &s->writes[i], slow_main, 1);
    return started ? VEL_OK : VEL_E_NOMEM;
}

void workers_stop(vel_server *s) {
    pool_stop(&s->reads);
    for (uint32_t i = 0; i < WRITE_POOLS; i++) pool_stop(&s->writes[i]);
    pool_stop(&s->waits);
    pool_stop(&s->synced);
}
