/* parked.c: the clients' waits for the jobs of a queue. See connection.h. */
#include "queue/timer.h"
#include "serve/connection.h"

static void reply(vel_waiter *w, wait_outcome outcome) {
    vel_job *job = (vel_job *)(void *)((uint8_t *)w - offsetof(vel_job, waiter));
    job->reply.data[RESULT_HEAD_SIZE] = (uint8_t)(FIXINT_ZERO + outcome);
    server_done(job->server, job);
}

void server_park(vel_server *s, vel_job *job) {
    mark_leave();
    job->waits = true;
    server_done(s, job);
}

/* Returns false, with nothing done, if it would block. */
static bool begin(vel_handler *a, vel_job *job, call_mode mode) {
    vel_collection *collection;
    queue_request r;
    vel_status status = queue_request_read(job->payload.data, job->payload.size, &r)
                            ? handler_enter(a, r.collection.number, mode, &collection)
                            : VEL_E_INVALID;
    if (status == VEL_BUSY) return false;
    if (status) {
        reply(&job->waiter, WAIT_READY);
        return true;
    }
    job->waiter = (vel_waiter){.topics = r.claim.topics, .wake = reply,
                               .deadline = clock_monotonic_ns() + r.duration};
    bool begun = job_wait_begin(a->engine, collection, &job->waiter, mode);
    handler_leave(a);
    return begun;
}

/* Waits begin and end in the order of their requests, so none may overtake the `waits` queue. */
static bool is_next(const vel_server *s) { return !atomic_get_acquire(&s->waits_pending); }

static void defer(vel_server *s, vel_job *job) {
    atomic_add_relaxed(&s->waits_pending, 1);
    job_queue_put(&s->waits.queue, job);
}

void parked_begin(vel_server *s, vel_connection *c, vel_job *job) {
    parked_end(s, c);
    if (job->mail) c->open++;  /* from here on it is a request of the connection */
    job->mail = NULL;
    job->waits = false;
    job->server = s;
    job->kind = FRAME_RESULT;
    job->end = job_new(0, 0, NULL, 0);
    buffer_free(&job->reply);
    if (!job->end || buffer_copy(&job->reply, RESULT_HEAD, RESULT_HEAD_SIZE + 1)) {
        server_abandon(s, job);
        return;
    }
    job->end->ended = c->parked = job;
    if (!is_next(s) || !begin(s->handler, job, MODE_NONBLOCK)) defer(s, job);
}

void parked_end(vel_server *s, vel_connection *c) {
    vel_job *job = c->parked;
    c->parked = NULL;
    if (!job || (is_next(s) && job_wait_end(s->handler->engine, &job->waiter, MODE_NONBLOCK)))
        return;
    atomic_add_relaxed(&job->references, 1);  /* a write may end the wait first */
    defer(s, job->end);
}

void *parked_main(void *context) {
    worker_pool *pool = context;
    vel_handler *a = pool->server->handler;
    for (vel_job *job; (job = job_queue_take(&pool->queue, -1, false));) {
        if (job->ended) {
            job_wait_end(a->engine, &job->ended->waiter, MODE_BLOCKING);
            job_free(job->ended);
        } else {
            begin(a, job, MODE_BLOCKING);
        }
        __atomic_fetch_sub(&pool->server->waits_pending, 1, __ATOMIC_RELEASE);
    }
    /* A thread that has ended a wait may still be in `reply`, which uses the server. */
    commit_lock_take(&a->engine->commit_lock);
    commit_lock_release(&a->engine->commit_lock);
    return NULL;
}
