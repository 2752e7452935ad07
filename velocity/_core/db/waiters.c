/* waiters.c: see waiters.h. */
#include "db/waiters.h"

#include "db/engine.h"

#define RECHECK_NS ((int64_t)100000000)  /* time for a woken consumer to claim its job */

void job_timer_wake(vel_engine *e) {
    engine_requires_lock(e);
    leaf_lock(&e->job_timer.sleep_lock);
    pthread_cond_signal(&e->job_timer.wake);
    pthread_mutex_unlock(&e->job_timer.sleep_lock);
}

/* Lower e->job_timer.due or e->job_timer.at. */
static void advance_timer(vel_engine *e, int64_t *time, int64_t earlier) {
    if (earlier >= *time) return;
    *time = earlier;
    job_timer_wake(e);
}

void waiters_add(vel_engine *e, vel_collection *c, vel_waiter *w, int64_t due) {
    engine_requires_lock(e);
    vel_waiters *all = &c->waiters;
    if (!all->first) all->recheck_at = INT64_MAX;
    w->collection = c;
    w->before = all->first ? all->first->before : NULL;
    w->after = NULL;
    *(all->first ? &w->before->after : &all->first) = w;
    all->first->before = w;
    all->due = due;
    advance_timer(e, &e->job_timer.due, due);
    advance_timer(e, &e->job_timer.at, w->deadline);
}

void waiters_recheck(vel_engine *e, vel_collection *c) {
    if (!c->waiters.first || c->waiters.recheck_at != INT64_MAX) return;
    c->waiters.recheck_at = clock_monotonic_ns() + RECHECK_NS;
    advance_timer(e, &e->job_timer.at, c->waiters.recheck_at);
}

void waiters_wake(vel_engine *e, vel_waiter *w, wait_outcome outcome) {
    engine_requires_lock(e);
    vel_collection *c = w->collection;
    if (!c) return;
    (w->after ? w->after : c->waiters.first)->before = w->before;
    *(w == c->waiters.first ? &c->waiters.first : &w->before->after) = w->after;
    w->collection = NULL;
    w->wake(w, outcome);
    if (outcome != WAIT_NOTHING) waiters_recheck(e, c);
}

void waiters_wake_all(vel_engine *e, vel_collection *c) {
    while (c->waiters.first) waiters_wake(e, c->waiters.first, WAIT_READY);
}

void waiters_lower_due(vel_engine *e, vel_collection *c, int64_t due) {
    if (!c->waiters.first) return;
    if (due < c->waiters.due) c->waiters.due = due;
    advance_timer(e, &e->job_timer.due, due);
}

void waiters_notify(vel_engine *e, vel_collection *c, const job_view *job) {
    if (job_state_is(job, "ready")) {
        value_parts topic = job_value(job, JOB_TOPIC);
        vel_waiter *w = c->waiters.first;
        while (w && !topics_include(w->topics, topic)) w = w->after;
        if (w) waiters_wake(e, w, WAIT_READY);
    } else if (job_state_is(job, "delayed") || job_state_is(job, "held")) {
        waiters_lower_due(e, c, job_int(job, JOB_DUE));
    }
}
