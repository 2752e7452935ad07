/* compaction.c: see compaction.h. */
#include "compaction/compaction.h"

#include "base/report.h"
#include "checkpoint/purge.h"
#include "compaction/erase_names.h"
#include "compaction/survey.h"
#include "db/wake.h"
#include "log/manifest.h"
#include "write/reap.h"
#include "write/throttle.h"

#define DELAY_MIN ((int64_t)1000000000)       /* ns of backoff; doubles with each failure */
#define DELAY_MAX (16 * DELAY_MIN)
#define MERGES_AT_OPEN 128                    /* see compaction_begin */

/* A segment that was found corrupt, or NULL. Requires commit_lock. */
static const vel_segment *corrupt_segment(const vel_engine *e) {
    engine_requires_lock(e);
    for (uint32_t i = 0; i < e->log.count; i++)
        if (e->log.list[i]->corrupt) return e->log.list[i];
    return NULL;
}

/* Record the result of a pass for stats and health, and update the backoff. */
static void record_pass(vel_engine *e, uint64_t reclaimed, vel_status status,
                        const vel_error *error) {
    char *text = e->compaction_text;
    size_t size = sizeof e->compaction_text;
    commit_lock_take(&e->commit_lock);
    const vel_segment *corrupt = corrupt_segment(e);
    e->compaction_count++;
    e->compaction_reclaimed += reclaimed;
    bool helped = reclaimed && file_error_is_disk_full(error), was_healthy = !*text;
    bool failed = status && status != VEL_E_CLOSED && !helped;
    int64_t delay = 2 * e->compaction_delay;
    if (delay < DELAY_MIN) delay = DELAY_MIN;
    e->compaction_delay = !failed ? 0 : delay < DELAY_MAX ? delay : DELAY_MAX;
    e->compaction_next = failed ? clock_monotonic_ns() + e->compaction_delay : 0;
    e->compaction_unfinished = status && status != VEL_E_CLOSED;
    if (e->compaction_unfinished) background_retry_later(e);
    if (e->compaction_unfinished && !(corrupt && status == VEL_E_CORRUPT))
        snprintf(text, size, "%.250s", error->what);
    else if (corrupt && corrupt->reread_at)
        snprintf(text, size, "cannot read %.200s", corrupt->path);
    else if (corrupt) snprintf(text, size, "corrupt log data in %.200s", corrupt->path);
    else *text = 0;
    if (was_healthy && *text)
        vel_report(REPORT_WARNING, e->directory->path, "compaction failed: %.250s", text);
    commit_lock_release(&e->commit_lock);
}

void compaction_retry(vel_engine *e) {
    int64_t now = clock_monotonic_ns();
    bool later = false;
    commit_lock_take(&e->commit_lock);
    for (uint32_t i = 0; i < e->log.count; i++) {
        vel_segment *s = e->log.list[i];
        later |= now < s->reread_at;
        if (!s->reread_at || now < s->reread_at) continue;
        s->corrupt = false;
        s->reread_at = 0;
        e->compaction_unfinished = true;
    }
    if (e->compaction_unfinished && now >= e->compaction_next) background_request_pass(e, 0);
    else later |= e->compaction_unfinished;
    commit_lock_release(&e->commit_lock);
    if (later) background_retry_later(e);
}

bool compaction_review(vel_engine *e) {
    survey_result found = {0};
    if (!e->directory || !atomic_get_acquire(&e->compacts)) return false;
    commit_lock_take(&e->commit_lock);
    bool backs_off = clock_monotonic_ns() < e->compaction_next;
    bool is_failing = e->compaction_delay;
    commit_lock_release(&e->commit_lock);
    if (!backs_off && !atomic_get_relaxed(&e->log.failed))
        (void)survey_log(e, &(survey_scope){0}, &found);  /* the next write repeats it */
    throttle_set(e, is_failing ? 0 : found.plan.slowdown);
    if (found.plan.action) background_request_pass(e, 0);
    return found.postponed;
}

void compaction_free_buffer(vel_engine *e) {
    pthread_mutex_lock(&e->compaction_lock);
    bool is_pooled = e->compaction_buffer.capacity >= BUFFER_LARGE;
    buffer_free(&e->compaction_buffer);
    pthread_mutex_unlock(&e->compaction_lock);
    if (is_pooled) background_wake_flusher(e);  /* which trims the pool */
}

/* Sessions that are too short to finish a pass can leave very many files; merge them right away. */
void compaction_begin(vel_engine *e) {
    survey_result found;
    pass_result result;
    vel_error error;
    if (!e->directory || e->options.read_only) return;
    /* A failure is recorded for the health check. */
    while (!survey_log(e, &(survey_scope){0}, &found) && found.plan.mergeable > MERGES_AT_OPEN)
        if (compaction_run(e, 0, &result, &error) || !result.steps) break;
    compaction_free_buffer(e);
    atomic_set_release(&e->compacts, true);
    if (compaction_review(e)) background_wake_flusher(e);
}

typedef vel_status (*pass_runner)(vel_engine *e, unsigned demand, pass_result *result,
                                  vel_error *error);

static vel_status run_with(pass_runner run, vel_engine *e, unsigned demand, pass_result *result,
                           vel_error *error) {
    *result = (pass_result){0};
    vel_status status = engine_enter(e);
    if (status) return status;
    error_begin(error);
    pthread_mutex_lock(&e->compaction_lock);
    pthread_mutex_lock(&e->catalog_lock);
    demand |= background_begin_pass(e);
    reserve_begin_pass(&e->log.reserve);
    commit_lock_take(&e->commit_lock);
    bool is_retry = e->compaction_unfinished;
    commit_lock_release(&e->commit_lock);
    if (atomic_get_relaxed(&e->log.failed)) status = log_refuse(&e->log, error);
    else status = manifest_check_exists(e->directory, error);
    if (!status) status = run(e, demand, result, error);
    if (result->reclaimed < 0) result->reclaimed = 0;
    if (demand & DEMAND_SPACE && !result->reclaimed) purge_runs_for_space(e);
    bool counts = demand || is_retry || status || result->steps;
    if (counts) record_pass(e, (uint64_t)result->reclaimed, status, error);
    if (demand & DEMAND_ALL) reserve_renew_allowance(&e->log.reserve);
    background_end_pass(e);
    pthread_mutex_unlock(&e->catalog_lock);
    pthread_mutex_unlock(&e->compaction_lock);
    if (counts) background_wake_flusher(e);  /* a checkpoint or an expiry may wait for space */
    engine_leave(e);
    return status;
}

vel_status compaction_run(vel_engine *e, unsigned demand, pass_result *result, vel_error *error) {
    return run_with(pass_run, e, demand, result, error);
}

/* Delete the documents that have expired. Health reports a failure. */
static void reap_all(vel_engine *e, vel_error *error) {
    int64_t now = clock_wall_ns();
    uint64_t refused_seq = 0;
    pass_result result;
    for (bool more = true; more && !atomic_get_relaxed(&e->closing);) {
        if (engine_reap(e, now, &more, error) != VEL_E_IO) continue;
        uint64_t seq = atomic_get_acquire(&e->log.seq);
        more = file_error_is_disk_full(error) && seq != refused_seq;
        refused_seq = seq;
        if (more) (void)compaction_run(e, DEMAND_SPACE | DEMAND_ALL, &result, error);
    }
}

vel_status engine_compact(vel_engine *e, uint64_t *reclaimed, vel_error *error) {
    pass_result result;
    *reclaimed = 0;
    if (!e->directory) return engine_usable(e);
    vel_status status = engine_enter(e);
    if (status) return status;
    reap_all(e, error);
    status = run_with(erase_names_with_pass, e, DEMAND_ALL, &result, error);
    *reclaimed = (uint64_t)result.reclaimed;
    compaction_free_buffer(e);
    if (!status) status = purge_runs(e, error);
    engine_leave(e);
    return status;
}
