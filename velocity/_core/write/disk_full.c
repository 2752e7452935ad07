/* disk_full.c: see disk_full.h. */
#include "write/disk_full.h"

#include "db/wake.h"

#define FUTILE_PASSES_MAX 3  /* other workers may take the renewed allowance first */

static bool wait_for_space(vel_engine *e, bool for_jobs, disk_full_state *state) {
    if (background_wait_space(e, &state->reclaims_seen)) {
        state->futile_passes = 0;
        return true;
    }
    return for_jobs && ++state->futile_passes <= FUTILE_PASSES_MAX;
}

bool disk_full_retry(vel_engine *e, int flags, disk_full_state *state, const vel_error *error) {
    background_retry_later(e);
    if (!file_error_is_disk_full(error) || flags & (APPLY_NONBLOCK | APPLY_NO_WAIT)) return false;
    pthread_mutex_lock(&e->commit_lock);
    bool failed = e->compaction_delay && clock_monotonic_ns() < e->compaction_next;
    /* The deletes since the failed pass may have emptied a segment. */
    if (e->log.frees_space && e->log.seq != e->compaction_seq) failed = false;
    bool for_jobs = disk_full_admits_jobs(e, flags);
    uint64_t seq = e->log.seq;
    if (for_jobs && seq != atomic_get_relaxed(&e->jobs_refused_seq)) failed = false;
    e->jobs_need_space |= for_jobs && !failed;
    pthread_mutex_unlock(&e->commit_lock);
    if (failed || !wait_for_space(e, for_jobs, state)) {
        if (for_jobs) atomic_set_relaxed(&e->jobs_refused_seq, seq);
        return false;
    }
    /* If the preallocator has already grown the log, the retry would not clear the message. */
    pthread_mutex_lock(&e->commit_lock);
    e->log.full_text[0] = 0;
    pthread_mutex_unlock(&e->commit_lock);
    return true;
}
