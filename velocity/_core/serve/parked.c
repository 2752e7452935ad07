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

void parked_begin(vel_server *s, vel_connection *c, vel_job *job) {
    vel_handler *a = s->handler;
    vel_collection *collection;
    queue_request r;
    parked_end(s, c);
    if (job->mail) c->open++;  /* from here on it is a request of the connection */
    job->mail = NULL;
    job->waits = false;
    job->server = s;
    job->kind = FRAME_RESULT;
    buffer_free(&job->reply);
    if (buffer_copy(&job->reply, RESULT_HEAD, RESULT_HEAD_SIZE + 1)) {
        server_abandon(s, job);
    } else if (!queue_request_read(job->payload.data, job->payload.size, &r) ||
               handler_enter(a, r.collection.number, &collection)) {
        reply(&job->waiter, WAIT_READY);
    } else {
        c->parked = job;
        job->waiter = (vel_waiter){.topics = r.claim.topics, .wake = reply,
                                   .deadline = clock_monotonic_ns() + r.duration};
        job_wait_begin(a->engine, collection, &job->waiter);
        handler_leave(a);
    }
}

void parked_end(vel_server *s, vel_connection *c) {
    if (c->parked) job_wait_end(s->handler->engine, &c->parked->waiter);
    c->parked = NULL;
}
