/* follow.c: see follow.h. */
#include "follow/follower.h"

#include "base/report.h"
#include "db/wake.h"
#include "follow/compacted.h"
#include "follow/frames.h"
#include "follow/resync.h"
#include "follow/transition.h"
#include "keydir/prune.h"
#include "snapshot/retention.h"

#include <unistd.h>

#define POLL_BUSY ((int64_t)1000000)       /* ns between two polls while there are writes */
#define POLL_IDLE ((int64_t)20000000)      /* the longest interval, when idle */
#define POLL_FAILED ((int64_t)200000000)   /* after a failure, which may be costly to repeat */
#define ADOPT_RETRY ((int64_t)200000000)   /* ns between attempts to replace obsolete segments */

/* Apply the next frames, or the manifest if it has changed. Returns as transition, or VEL_END at
 * the end of the log. */
static vel_status step(vel_follower *f, uint64_t *target, vel_error *error) {
    vel_engine *e = f->e;
    frame_cursor c = frames_begin(f);
    uint64_t durable;
    vel_status status = tailer_poll(&f->tailer, error);
    if (!status) status = tailer_durable(&f->tailer, f->current, &durable, error);
    if (!status) status = frames_read(f, &c, durable, follower_limit(f, durable), error);
    /* Check after the read: these frames may have been written after a catalog change. */
    if (transition_is_due(f)) return transition(f, target, error);
    if (status) return status;
    commit_lock_take(&e->commit_lock);
    status = frames_apply(f, &c, error);
    background_unlock_filled(e);
    changes_wake(e);
    return status;
}

/* Apply everything that was written before the call. */
static vel_status catch_up(vel_follower *f, int64_t end, vel_error *error) {
    uint64_t target = UINT64_MAX;
    for (;;) {
        vel_status status = step(f, &target, error);
        if (status == VEL_NOT_FOUND) status = resync(f, &target, error);
        if (status == VEL_END || (!status && f->e->log.seq >= target)) return VEL_OK;
        if (status < 0) return status;
        if (atomic_get_relaxed(&f->e->closing)) return VEL_E_CLOSED;
        if (clock_monotonic_ns() > end) return VEL_BUSY;
    }
}

/* Replace the segments that compaction has made obsolete. A missing file is not an error: it has
 * been compacted again, and the next manifest lists its replacement. */
static vel_status adopt_segments(vel_follower *f, vel_error *error) {
    vel_status status = compacted_adopt(f, error);
    if (status != VEL_BUSY) f->adopt_pending = false;
    bool missing = status == VEL_E_IO && error->sys_errno == ENOENT;
    return status == VEL_BUSY || missing ? VEL_OK : status;
}

/* Log a failure once, and keep its text for the health check until a poll succeeds. Requires:
 * lock. */
static void record_result(vel_follower *f, vel_status status, const vel_error *error) {
    bool failed = status < 0 && status != VEL_E_CLOSED;
    const char *what = error->what[0] ? error->what : "out of memory";
    if (failed && !f->failure[0])
        vel_report(REPORT_WARNING, error->path[0] ? error->path : f->e->directory->path,
                   "cannot apply the owner's writes: %s", what);
    snprintf(f->failure, sizeof f->failure, "%s", failed ? what : "");
}

/* Requires: lock. */
static vel_status poll_locked(vel_follower *f, int64_t end, vel_error *error) {
    vel_engine *e = f->e;
    vel_status status = engine_enter(e);
    if (status) return status;
    error_begin(error);
    status = catch_up(f, end, error);
    if (!status && f->adopt_pending && clock_monotonic_ns() > f->adopt_at) {
        f->adopt_at = clock_monotonic_ns() + ADOPT_RETRY;
        status = adopt_segments(f, error);
    }
    if (atomic_get_seq(&e->log.retired_bytes)) retention_trim_disk(e);
    if (!status && engine_next_expiry(e) <= clock_wall_ns()) {
        commit_lock_take(&e->commit_lock);
        reap_follow(e, clock_wall_ns());
        commit_lock_release(&e->commit_lock);
    }
    if (!status) atomic_set_release(&f->caught_up_at, clock_monotonic_ns());
    record_result(f, status, error);
    engine_leave(e);
    return status;
}

vel_status follow_poll(vel_follower *f, int64_t ns, vel_error *error) {
    int64_t end = clock_monotonic_ns() + ns;
    while (pthread_mutex_trylock(&f->lock)) {
        if (clock_monotonic_ns() > end) return VEL_BUSY;
        usleep(100);
    }
    vel_status status = poll_locked(f, end, error);
    pthread_mutex_unlock(&f->lock);
    return status;
}

vel_status follow_run(vel_follower *f, int64_t ns) {
    vel_engine *e = f->e;
    vel_error error;
    int64_t end = clock_monotonic_ns() + ns;
    while (!atomic_get_acquire(&e->closing)) {
        uint64_t seq = atomic_get_relaxed(&e->log.seq);
        vel_status status = VEL_OK;
        if (!pthread_mutex_trylock(&f->lock)) {
            status = poll_locked(f, end, &error);
            pthread_mutex_unlock(&f->lock);
        }
        if (f->reported != follow_catalog_changes(f)) {
            f->reported = follow_catalog_changes(f);
            return VEL_OK;
        }
        if (status < 0 && status != VEL_E_CLOSED) usleep((useconds_t)(POLL_FAILED / 1000));
        if (clock_monotonic_ns() > end) {
            buffers_trim();  /* free the buffers left over from opening */
            return VEL_BUSY;
        }
        f->pause = seq != atomic_get_relaxed(&e->log.seq) ? 0 : 2 * f->pause;
        if (f->pause < POLL_BUSY) f->pause = POLL_BUSY;
        if (f->pause > POLL_IDLE) f->pause = POLL_IDLE;
        usleep((useconds_t)(f->pause / 1000));
    }
    return VEL_E_CLOSED;
}

uint64_t follow_catalog_changes(const vel_follower *f) {
    return atomic_get_acquire(&f->catalog_changes);
}

int64_t follow_lag(const vel_follower *f) {
    return clock_monotonic_ns() - atomic_get_acquire(&f->caught_up_at);
}

void follow_failure(vel_follower *f, char *out, size_t size) {
    pthread_mutex_lock(&f->lock);
    snprintf(out, size, "%s", f->failure);
    pthread_mutex_unlock(&f->lock);
}
