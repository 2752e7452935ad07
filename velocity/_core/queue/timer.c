/* timer.c: see timer.h. */
#include "queue/timer.h"

#include "base/thread.h"
#include "queue/jobs.h"
#include "write/apply.h"

#define DEADLINE_SLACK ((int64_t)5000000)  /* ns: deadlines this close share one pass */
#define SLEEP_MAX ((int64_t)3600000000000) /* ns */

static int64_t earlier(int64_t a, int64_t b) { return a < b ? a : b; }

/* Returns VEL_NOT_FOUND, with the next due time in *due, if no job of these topics is ready. */
static vel_status outlook(vel_queue *q, job_topics topics, int64_t *due) {
    vel_status status = queue_find_indexes(q);
    if (!status) status = queue_has_ready(q, topics);
    if (status != VEL_NOT_FOUND) return status;
    status = queue_next_due(q, due);
    return status ? status : VEL_NOT_FOUND;
}

/* --- the thread. It holds commit_lock, except while it sleeps or writes. ---------------------- */

static void promote_due(vel_queue *q) {
    vel_engine *e = q->e;
    vel_buffer none = {0};
    uint32_t claimed;
    if (e->options.deterministic || e->options.read_only) return;
    pthread_mutex_unlock(&e->commit_lock);
    if (!engine_enter(e)) {
        /* After a failure the jobs stay due, and a waiter's claim reports the error. */
        if (!jobs_claim(q, &(claim_options){0}, &none, &claimed))
            (void)engine_wait_synced(e, q->seq, q->error);
        engine_leave(e);
    }
    pthread_mutex_lock(&e->commit_lock);
}

/* Wake a waiter for each ready job that one of them accepts. */
static void offer_again(vel_queue *q) {
    uint64_t left = index_entries(q->ready);
    for (vel_waiter *w = q->c->waiters.first, *after; w && left; w = after) {
        after = w->after;
        if (queue_has_ready(q, w->topics) == VEL_NOT_FOUND) continue;
        waiters_wake(q->e, w, WAIT_READY);
        left--;
    }
}

static void examine(vel_engine *e, vel_collection *c, int64_t now) {
    vel_error error;
    vel_queue q = {.e = e, .c = c, .error = &error};
    vel_waiters *all = &c->waiters;
    bool rechecks = all->recheck_at <= now;
    if (!rechecks && all->due > engine_now(e)) return;
    error_begin(&error);
    if (all->due <= engine_now(e)) promote_due(&q);
    if (queue_find_indexes(&q)) {
        waiters_wake_all(e, c);
        return;
    }
    if (rechecks) {
        all->recheck_at = INT64_MAX;
        offer_again(&q);
    }
    all->due = INT64_MAX;
    vel_status status = queue_next_due(&q, &all->due);
    if ((status && status != VEL_NOT_FOUND) || all->due <= engine_now(e)) {
        all->due = INT64_MAX;  /* until the recheck that follows the wake-up */
        if (all->first) waiters_wake(e, all->first, WAIT_DUE);
    }
}

/* End the waits whose deadline has passed, and lower the timer's times to the collection's. */
static void schedule(vel_engine *e, vel_collection *c, int64_t now) {
    vel_job_timer *t = &e->job_timer;
    for (vel_waiter *w = c->waiters.first, *after; w; w = after) {
        after = w->after;
        if (w->deadline <= now) waiters_wake(e, w, WAIT_NOTHING);
        else t->at = earlier(t->at, w->deadline > now + DEADLINE_SLACK ? w->deadline
                                                                       : now + DEADLINE_SLACK);
    }
    if (!c->waiters.first) return;
    t->due = earlier(t->due, c->waiters.due);
    t->at = earlier(t->at, c->waiters.recheck_at);
}

static void *timer_main(void *context) {
    vel_engine *e = context;
    vel_job_timer *t = &e->job_timer;
    pthread_mutex_lock(&e->commit_lock);
    while (!t->stopped) {
        int64_t now = clock_monotonic_ns(), clock = engine_now(e);
        if (t->at > now && t->due > clock) {
            int64_t left = earlier(t->at - now, t->due - clock);
            cond_wait_ns(&t->wake, &e->commit_lock, earlier(left, SLEEP_MAX));
            continue;
        }
        t->at = t->due = INT64_MAX;
        for (uint32_t i = 0; i < e->collection_count; i++) {
            vel_collection *c = e->collections[i];
            if (c->waiters.first) examine(e, c, now);
            schedule(e, c, now);
        }
    }
    pthread_mutex_unlock(&e->commit_lock);
    return NULL;
}

static bool timer_runs(vel_engine *e) {
    vel_job_timer *t = &e->job_timer;
    if (t->started) return true;
    t->at = t->due = INT64_MAX;
    cond_init(&t->wake);
    if (!(t->started = !thread_start(&t->thread, timer_main, e))) pthread_cond_destroy(&t->wake);
    return t->started;
}

/* --- other threads ---------------------------------------------------------------------------- */

bool job_wait_begin(vel_engine *e, vel_collection *c, vel_waiter *w, call_mode mode) {
    vel_error error;
    vel_queue q = {.e = e, .c = c, .mode = mode, .error = &error};
    int64_t due = INT64_MAX;
    bool begun = true;
    error_begin(&error);
    if (mutex_acquire(&e->commit_lock, mode != MODE_BLOCKING)) return false;
    w->collection = NULL;
    vel_status status = e->job_timer.stopped ? VEL_E_CLOSED : outlook(&q, w->topics, &due);
    if (status == VEL_BUSY && mode != MODE_BLOCKING) begun = false;
    else if (status != VEL_NOT_FOUND) w->wake(w, WAIT_READY);
    else if (due <= engine_now(e)) w->wake(w, WAIT_DUE);
    else if (w->deadline <= clock_monotonic_ns()) w->wake(w, WAIT_NOTHING);
    else if (timer_runs(e)) waiters_add(e, c, w, due);
    else w->wake(w, WAIT_READY);  /* without a timer, the consumer polls */
    pthread_mutex_unlock(&e->commit_lock);
    return begun;
}

bool job_wait_end(vel_engine *e, vel_waiter *w, call_mode mode) {
    if (mutex_acquire(&e->commit_lock, mode != MODE_BLOCKING)) return false;
    waiters_wake(e, w, WAIT_NOTHING);
    pthread_mutex_unlock(&e->commit_lock);
    return true;
}

void job_timer_stop(vel_engine *e) {
    vel_job_timer *t = &e->job_timer;
    pthread_mutex_lock(&e->commit_lock);
    t->stopped = true;
    for (uint32_t i = 0; i < e->collection_count; i++) waiters_wake_all(e, e->collections[i]);
    if (t->started) pthread_cond_signal(&t->wake);
    pthread_mutex_unlock(&e->commit_lock);
    if (!t->started) return;
    pthread_join(t->thread, NULL);
    pthread_cond_destroy(&t->wake);
}
