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
    burst_state *b = &c->burst;
    vel_job *burst = b->paused ? b->paused : b->next;
    if (!burst || b->running || output_is_backlogged(&c->out, OUT_MAX)) return;
    if (b->paused) b->paused = NULL;
    else *b = (burst_state){0};
    b->running = true;
    burst->kind = EVENT_BURST;
    burst->resumes = false;
    job_queue_put(&s->calls, burst);
}

void burst_return(vel_server *s, vel_connection *c, vel_job *burst) {
    c->burst.running = false;
    if (burst->resumes) {
        c->burst.paused = burst;
        return;
    }
    if (burst->members) c->stage = STAGE_GONE;  /* the client has hung up, or Python has failed */
    c->open--;
    burst_free(s, burst);
}

void burst_free(vel_server *s, vel_job *burst) {
    if (!burst) return;
    for (const vel_job *left = burst->members; left; left = left->next) s->held -= left->held;
    job_free(burst);
}
