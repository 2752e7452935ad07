/* burst.c: passes a connection's requests to Python in bursts. See server.h and connection.h. */
#include "serve/connection.h"

bool burst_add(vel_server *s, vel_connection *c, vel_job *job) {
    burst_state *b = &c->burst;
    if (!b->next) {
        if (!(b->next = job_new(0, EVENT_BURST, NULL, 0))) return false;
        b->next->is_burst = true;
        b->tail = &b->next->members;
        connection_adopt(s, c, b->next);
    }
    connection_adopt(s, c, job);
    *b->tail = job;
    b->tail = &job->next;
    b->bytes += job->held;
    return true;
}

void burst_submit(vel_server *s, vel_connection *c) {
    if (!c->burst.next || c->burst.running) return;
    job_queue_put(&s->calls, c->burst.next);
    c->burst = (burst_state){.running = true};
}

void burst_discard(vel_server *s, vel_connection *c) {
    s->held -= c->burst.bytes;
    if (c->burst.next) job_free(c->burst.next);
}
