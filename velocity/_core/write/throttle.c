/* throttle.c: see throttle.h. */
#include "write/throttle.h"

#include <unistd.h>

#define MS ((int64_t)1000000)
#define DELAY_MIN (MS / 2)
#define DELAY_MAX (1000 * MS)
#define POLL (10 * MS)
#define STALLED_AFTER (2000 * MS)
/* The speed that is assumed before the first step. It also damps that of tiny steps. */
#define PRIOR_BYTES ((uint64_t)16 << 20)
#define PRIOR_NS (16 * MS)

static __thread int exemptions;

void throttle_begin_exemption(void) { exemptions++; }

void throttle_end_exemption(void) { exemptions--; }

int64_t throttle_take_unpaid(vel_engine *e) {
    int64_t unpaid = atomic_exchange_acq_rel(&e->throttle.unpaid, 0);
    return unpaid < DELAY_MAX ? unpaid : DELAY_MAX;
}

void throttle_set(vel_engine *e, uint32_t slowdown) {
    atomic_set_relaxed(&e->throttle.slowdown, slowdown);
}

void throttle_note_progress(vel_engine *e) {
    atomic_set_relaxed(&e->throttle.progress_at, clock_monotonic_ns());
}

void throttle_await_syncs(vel_engine *e, bool awaits) {
    throttle_note_progress(e);
    atomic_set_relaxed(&e->throttle.awaits_syncs, awaits);
}

void throttle_begin_step(vel_engine *e) {
    throttle_note_progress(e);
    atomic_set_relaxed(&e->throttle.step_began, clock_monotonic_ns());
}

/* The running step counts too, since it takes the longer the more is written meanwhile. */
static int64_t time_of_steps(const vel_throttle *t) {
    int64_t began = atomic_get_relaxed(&t->step_began);
    return t->step_ns + (began ? clock_monotonic_ns() - began : 0);
}

void throttle_end_step(vel_engine *e, uint64_t bytes) {
    vel_throttle *t = &e->throttle;
    commit_lock_take(&e->commit_lock);
    if (bytes) {
        t->step_bytes = (t->step_bytes + bytes) / 4 * 3;
        t->step_ns = time_of_steps(t) / 4 * 3;
    }
    atomic_set_relaxed(&t->step_began, 0);
    commit_lock_release(&e->commit_lock);
}

static bool waiting_helps(const vel_engine *e) {
    const vel_throttle *t = &e->throttle;
    int64_t recent = clock_monotonic_ns() - STALLED_AFTER;
    if (!throttle_is_on(e) || atomic_get_relaxed(&e->closing)) return false;
    return atomic_get_relaxed(&t->progress_at) > recent ||
           (atomic_get_relaxed(&t->awaits_syncs) && atomic_get_relaxed(&e->log.synced_at) > recent);
}

vel_status throttle_charge(vel_engine *e, uint64_t size, bool nonblock, int64_t *delay) {
    engine_requires_lock(e);
    vel_throttle *t = &e->throttle;
    double price = (double)(time_of_steps(t) + PRIOR_NS) / (double)(t->step_bytes + PRIOR_BYTES);
    double share = atomic_get_relaxed(&t->slowdown) / 100.;
    int64_t debt = t->debt + (int64_t)((double)size * price * share);
    bool pays = debt >= DELAY_MIN && waiting_helps(e);
    if (pays && exemptions) {
        atomic_add_relaxed(&t->unpaid, debt);
        pays = false;
    }
    if (pays && nonblock) return VEL_BUSY;
    *delay = pays ? debt : 0;
    t->debt = debt < DELAY_MIN ? debt : 0;
    return VEL_OK;
}

void throttle_sleep(vel_engine *e, int64_t delay) {
    /* Concurrent sleeps overlap, so each must be longer for the same total rate. */
    delay *= atomic_add_relaxed(&e->throttle.sleepers, 1) + 1;
    int64_t left, end = clock_monotonic_ns() + (delay < DELAY_MAX ? delay : DELAY_MAX);
    while (waiting_helps(e) && (left = end - clock_monotonic_ns()) > 0)
        usleep((useconds_t)((left < POLL ? left : POLL) / 1000));
    atomic_add_relaxed(&e->throttle.sleepers, -1);
}
