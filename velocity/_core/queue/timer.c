/* timer.c: see timer.h. */
#include "queue/timer.h"

#include "base/thread.h"
#include "db/yield.h"
#include "queue/upkeep.h"
#include "write/apply.h"

#define DEADLINE_SLACK ((int64_t)5000000)  /* ns: deadlines this close share one pass */
#define UPKEEP_PAUSE ((int64_t)500000)     /* ns for other writers, between two runs of upkeep */
#define BATCH_POLL ((int64_t)5000000)      /* ns between checks of a queue in a suspended batch */
#define SLEEP_MAX ((int64_t)3600000000000) /* ns */

static int64_t earlier(int64_t a, int64_t b) { return a < b ? a : b; }

static bool does_upkeep(const vel_engine *e) {
    return !e->options.deterministic && !e->options.read_only;
}

/* The time at which the queue needs its upkeep. */
static vel_status upkeep_due(vel_queue *q, int64_t *due) {
    const queue_state *state = q->c->queue;
    *due = 0;
    return does_upkeep(q->e) && (state->has_notes || state->sweeps) ? VEL_OK
                                                                    : queue_next_due(q, due);
}

static int64_t schedule_due(const vel_queue *q) {
    return q->e->options.read_only ? INT64_MAX : q->c->queue->rules.schedule_due;
}

/* Returns VEL_NOT_FOUND, with the next due time in *due, if no job of these topics is ready. */
static vel_status outlook(vel_queue *q, job_topics topics, int64_t *due) {
    vel_status status = queue_open(q);
    if (!status) status = queue_has_ready(q, topics);
    if (status != VEL_NOT_FOUND) return status;
    status = upkeep_due(q, due);
    *due = earlier(*due, schedule_due(q));
    return status ? status : VEL_NOT_FOUND;
}

/* --- the thread. It holds commit_lock, except while it sleeps or writes. ---------------------- */

/* Returns false if a waiter's claim must do it, or report the error. */
static bool run_upkeep(vel_queue *q) {
    vel_engine *e = q->e;
    if (!does_upkeep(e)) return false;
    commit_lock_release(&e->commit_lock);
    vel_status status = engine_enter(e);
    if (!status) {
        status = upkeep_run(q, UPKEEP_ALL);
        (void)engine_wait_synced(e, q->seq, q->error);
        engine_leave(e);
    }
    commit_lock_interleave(&e->commit_lock);
    return !status || status == VEL_END;
}

/* Wake a waiter for each ready job that one of them accepts. */
static void offer_again(vel_queue *q) {
    uint64_t left = q->ready->tree.count;
    for (vel_waiter *w = q->c->waiters.first, *after; w && left; w = after) {
        after = w->after;
        if (queue_has_ready(q, w->topics) == VEL_NOT_FOUND) continue;
        waiters_wake(q->e, w, WAIT_READY);
        left--;
    }
}

static void examine(vel_engine *e, vel_collection *c, int64_t now) {
    vel_error error;
    vel_queue q = {.e = e, .c = c, .now = engine_now(e), .error = &error};
    vel_waiters *all = &c->waiters;
    bool rechecks = all->recheck_at <= now;
    if (!rechecks && all->due > q.now) return;
    error_begin(&error);
    bool advances = all->due <= q.now ? run_upkeep(&q) : does_upkeep(e);
    if (collection_is_suspended(e, c)) return;
    if (queue_open(&q)) {
        waiters_wake_all(e, c);
        return;
    }
    if (rechecks) {
        all->recheck_at = INT64_MAX;
        offer_again(&q);
    }
    /* After a wake-up, the recheck that follows it examines the collection again. */
    bool is_stuck = upkeep_due(&q, &all->due) || (all->due <= q.now && !advances);
    if (is_stuck) all->due = INT64_MAX;
    else if (all->due <= q.now) all->due = engine_now(e) + UPKEEP_PAUSE;
    if (schedule_due(&q) > q.now) all->due = earlier(all->due, schedule_due(&q));
    if (all->first && (is_stuck || schedule_due(&q) <= q.now))
        waiters_wake(e, all->first, WAIT_DUE);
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
    if (collection_is_suspended(e, c)) {
        t->at = earlier(t->at, now + BATCH_POLL);
        return;
    }
    t->due = earlier(t->due, c->waiters.due);
    t->at = earlier(t->at, c->waiters.recheck_at);
}

/* Release commit_lock until the timer is woken, or for `ns`. */
static void timer_sleep(vel_engine *e, int64_t ns) {
    vel_job_timer *t = &e->job_timer;
    leaf_lock(&t->sleep_lock);
    commit_lock_release(&e->commit_lock);
    cond_wait_ns(&t->wake, &t->sleep_lock, ns);
    pthread_mutex_unlock(&t->sleep_lock);
    commit_lock_interleave(&e->commit_lock);
}

static void *timer_main(void *context) {
    vel_engine *e = context;
    vel_job_timer *t = &e->job_timer;
    commit_lock_interleave(&e->commit_lock);
    while (!t->stopped) {
        int64_t now = clock_monotonic_ns(), clock = engine_now(e);
        if (t->at > now && t->due > clock) {
            int64_t left = earlier(t->at - now, t->due - clock);
            timer_sleep(e, earlier(left, SLEEP_MAX));
            continue;
        }
        t->at = t->due = INT64_MAX;
        for (uint32_t i = 0; i < e->collection_count; i++) {
            vel_collection *c = e->collections[i];
            if (c->waiters.first && !collection_is_suspended(e, c)) examine(e, c, now);
            schedule(e, c, now);
        }
    }
    commit_lock_release(&e->commit_lock);
    return NULL;
}

static void timer_close(vel_job_timer *t) {
    pthread_cond_destroy(&t->wake);
    pthread_mutex_destroy(&t->sleep_lock);
}

static bool timer_runs(vel_engine *e) {
    vel_job_timer *t = &e->job_timer;
    if (t->started) return true;
    t->at = t->due = INT64_MAX;
    mutex_begin(&t->sleep_lock);
    cond_init(&t->wake);
    if (!(t->started = !thread_start(&t->thread, timer_main, e))) timer_close(t);
    return t->started;
}

/* --- other threads ---------------------------------------------------------------------------- */

bool job_wait_begin(vel_engine *e, vel_collection *c, vel_waiter *w, call_mode mode) {
    vel_error error;
    vel_queue q = {.e = e, .c = c, .mode = mode, .error = &error};
    int64_t due = INT64_MAX;
    bool begun = true;
    error_begin(&error);
    if (interleave_collections(e, NULL, 0, mode != MODE_BLOCKING)) return false;
    w->collection = NULL;
    bool is_over = w->deadline <= clock_monotonic_ns();
    /* It is the consumer's claim that waits for a batch on the queue. */
    bool claims = e->job_timer.stopped || collection_is_suspended(e, c);
    vel_status status = claims ? VEL_OK : outlook(&q, w->topics, &due);
    if (status == VEL_BUSY && mode != MODE_BLOCKING) begun = false;
    else if (status != VEL_NOT_FOUND) w->wake(w, WAIT_READY);
    else if (due <= engine_now(e) && (is_over || !does_upkeep(e))) w->wake(w, WAIT_DUE);
    else if (is_over) w->wake(w, WAIT_NOTHING);
    else if (timer_runs(e)) waiters_add(e, c, w, due);
    else w->wake(w, WAIT_READY);  /* without a timer, the consumer polls */
    commit_lock_release(&e->commit_lock);
    return begun;
}

bool job_wait_end(vel_engine *e, vel_waiter *w, call_mode mode) {
    if (interleave_collections(e, NULL, 0, mode != MODE_BLOCKING)) return false;
    waiters_wake(e, w, WAIT_NOTHING);
    commit_lock_release(&e->commit_lock);
    return true;
}

void job_timer_stop(vel_engine *e) {
    vel_job_timer *t = &e->job_timer;
    commit_lock_take(&e->commit_lock);
    t->stopped = true;
    for (uint32_t i = 0; i < e->collection_count; i++) waiters_wake_all(e, e->collections[i]);
    if (t->started) job_timer_wake(e);
    commit_lock_release(&e->commit_lock);
    if (!t->started) return;
    pthread_join(t->thread, NULL);
    timer_close(t);
}
