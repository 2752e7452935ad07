/* pass.c: see pass.h.
 *
 * A step proceeds in this order:
 *   1. Write and sync the output, if there is one.
 *   2. Sync the log. The writes that made records dead must be durable before those records are
 *      dropped, because a write that is rolled back needs its old record.
 *   3. Wait for readers, which may have addresses of dead records.
 *   4. Replace the inputs in the list, and store the manifest.
 *   5. Wait for readers of the inputs, then delete their files.
 * If this is interrupted, the inputs are left for the next pass. If deletes wait for an output that
 * does not fit on the disk, a live bitmap takes its place, and the input stays.
 */
#include "compaction/pass.h"

#include "compaction/mark.h"
#include "compaction/obsolete.h"
#include "compaction/rewrite.h"
#include "compaction/survey.h"
#include "log/faults.h"
#include "write/throttle.h"

#include <unistd.h>

#define SECOND ((int64_t)1000000000)
#define REREAD_DELAY (3 * SECOND)     /* after a read error; passes skip the segment */
#define COMPRESS_DELAY (60 * SECOND)  /* after compression has failed */
#define YIELD_POLL_US 100             /* interval of polling for catalog_waiters */
#define YIELD_POLLS 100               /* polls before the pass resumes anyway */
#define READER_POLL_US 10000          /* likewise, for feed readers that hold back a pass */
#define READER_POLLS 10
#define READER_POLLS_FULL 100
#define ROUNDS_MAX 8

typedef struct {
    vel_engine *e;
    survey_scope scope;
    pass_result *result;
    uint32_t reader_polls;
    vel_error skipped;  /* the first error that this round has continued after */
    vel_error *error;
} pass;

/* --- a step ----------------------------------------------------------------------------------- */

/* The state at the beginning of a step. */
typedef struct {
    int64_t stamp;      /* the records that died up to this timestamp are known to be dead */
    uint64_t rewinds;
    uint64_t gain;      /* the bytes that the step counts as reclaiming, for the throttle */
    bool sealed;        /* all inputs are */
} step_start;

static step_start step_begin(vel_engine *e, const space_plan *plan) {
    commit_lock_take(&e->commit_lock);
    /* Timestamps may be ahead of the clock, and later rewind. */
    step_start start = {.stamp = clock_wall_ns(), .rewinds = e->stamps.steps};
    /* In a deterministic engine, the next batch may have the last timestamp again. */
    int64_t passed = e->stamps.last - (e->options.deterministic && e->stamps.last);
    if (start.stamp > passed) start.stamp = passed;
    for (uint32_t i = plan->first; i < plan->end; i++) {
        const vel_segment *s = e->log.list[i];
        uint64_t garbage = s->put_bytes - s->live_bytes + s->tombstone_bytes;
        start.sealed = s->sealed;
        start.gain += garbage > s->tail / 4 ? garbage : s->tail / 4;
    }
    commit_lock_release(&e->commit_lock);
    return start;
}

/* Requires commit_lock. */
static int64_t cleaned_stamp(const vel_engine *e, step_start start) {
    engine_requires_lock(e);
    return start.rewinds == e->stamps.steps ? start.stamp : 0;
}

/* Replace the plan's segments with `output`, which may be NULL, and is removed after a failure. */
static vel_status replace(pass *p, const space_plan *plan, step_start start, vel_segment *output) {
    vel_engine *e = p->e;
    throttle_await_syncs(e, true);
    vel_status status = log_sync_all(&e->log, &e->commit_lock, p->error);
    throttle_await_syncs(e, false);
    epoch_wait();
    commit_lock_take(&e->commit_lock);
    if (output) {
        output->cleaned_stamp = cleaned_stamp(e, start);
        output->visited = p->scope.round;
    }
    if (!status) status = obsolete_add(e, plan->first, plan->end, output);
    commit_lock_release(&e->commit_lock);
    if (status && output) log_segment_drop(&e->log, output);
    if (status) return status;
    if (output) {
        p->result->reclaimed -= (int64_t)output->allocated;
        segment_share(output, &e->log.files);
    }
    return obsolete_remove(e, &p->result->reclaimed, p->error);
}

/* The manifest that drops the tombstones also stores it. The first is stored at once, because the
 * reserve provides for the size of the stored manifest. */
static vel_status install_bitmap(pass *p, vel_segment *s, live_bitmap *bitmap, step_start start) {
    vel_engine *e = p->e;
    vel_status status = log_sync_all(&e->log, &e->commit_lock, p->error);
    if (status) return status;
    commit_lock_take(&e->commit_lock);
    bool is_first = !s->bitmap;
    live_bitmap_assign(&s->bitmap, bitmap);
    s->cleaned_stamp = cleaned_stamp(e, start);
    atomic_set_relaxed(&e->keyspaces.stale, true);
    commit_lock_release(&e->commit_lock);
    return is_first ? obsolete_remove(e, &p->result->reclaimed, p->error) : VEL_OK;
}

/* Make the tombstones of a segment's dead puts unnecessary, without rewriting it. */
static vel_status clean_in_place(pass *p, vel_segment *s, step_start start) {
    live_bitmap *bitmap = NULL;
    vel_status status = mark_live_puts(p->e, s, &bitmap, p->error);
    /* All bitmaps of a segment have the same size. */
    if (!status && (s->bitmap || reserve_admit_metadata(&p->e->log.reserve, bitmap->size)))
        status = install_bitmap(p, s, bitmap, start);
    live_bitmap_release(bitmap);
    return status;
}

/* After a failed rewrite, keep the round from trying the same again. Returns VEL_OK if it can
 * continue. The database is healthy without compression, so that is only postponed. */
static vel_status skip(pass *p, const space_plan *plan, step_start start, vel_segment *invalid,
                       vel_status status) {
    vel_engine *e = p->e;
    bool no_space = status == VEL_E_IO && file_error_is_disk_full(p->error);
    bool optional = plan->action == SPACE_COMPRESS && !invalid && (no_space || !p->scope.demand);
    if (status == VEL_E_CLOSED || !(invalid || no_space || optional)) return status;
    if (!invalid && plan->end > plan->first + 1) {
        p->scope.one_input = true;
        return VEL_OK;
    }
    commit_lock_take(&e->commit_lock);
    vel_segment *s = invalid ? invalid : e->log.list[plan->first];
    bool has_dead_puts = s->put_bytes > s->live_bytes;
    s->visited = p->scope.round;
    if (invalid) {
        invalid->corrupt = true;
        invalid->reread_at = status == VEL_E_IO ? clock_monotonic_ns() + REREAD_DELAY : 0;
    }
    if (optional) e->compression_next = clock_monotonic_ns() + COMPRESS_DELAY;
    commit_lock_release(&e->commit_lock);
    if (!optional && !p->skipped.status) p->skipped = *p->error;
    bool deletes_wait = p->scope.demand == (DEMAND_SPACE | DEMAND_ALL);
    return deletes_wait && !invalid && has_dead_puts ? clean_in_place(p, s, start) : VEL_OK;
}

static vel_status roll(pass *p) {
    commit_lock_take(&p->e->commit_lock);
    log_roll(&p->e->log);
    commit_lock_release(&p->e->commit_lock);
    p->result->rolled = true;
    return log_seal(&p->e->log, &p->e->commit_lock, false, p->error);
}

static vel_status compact_inputs(pass *p, const space_plan *plan, step_start start) {
    vel_engine *e = p->e;
    throttle_await_syncs(e, true);
    vel_status status = start.sealed ? VEL_OK : log_seal(&e->log, &e->commit_lock, false, p->error);
    throttle_await_syncs(e, false);
    if (!status && atomic_get_acquire(&e->log.failed)) status = log_refuse(&e->log, p->error);
    int fault = status ? 0 : pause_point(PAUSE_COMPACTION, e->directory->path);
    if (fault) status = file_fail(p->error, fault, e->directory->path, "compact the log");
    if (status) return status;
    rewrite_result made = {0};
    /* Removing the inputs repays the reserve, unless they have no garbage and do not compress. */
    bool borrows = plan->action == SPACE_REWRITE || p->scope.demand & DEMAND_SPACE;
    if (plan->action != SPACE_REMOVE) status = rewrite_segments(e, plan, borrows, &made, p->error);
    if (status) return skip(p, plan, start, made.invalid, status);
    if (!(status = replace(p, plan, start, made.output))) p->result->steps++;
    return status;
}

static vel_status take_step(pass *p, const space_plan *plan) {
    if (atomic_get_relaxed(&p->e->closing)) return VEL_E_CLOSED;
    if (plan->action == SPACE_ROLL) return roll(p);
    step_start start = step_begin(p->e, plan);
    throttle_begin_step(p->e);
    vel_status status = compact_inputs(p, plan, start);
    throttle_end_step(p->e, plan->action == SPACE_COMPRESS ? 0 : start.gain);
    return status;
}

/* --- a round ---------------------------------------------------------------------------------- */

void pass_yield_catalog_lock(vel_engine *e) {
    if (!atomic_get_relaxed(&e->catalog_waiters)) return;
    pthread_mutex_unlock(&e->catalog_lock);
    for (int i = 0; i < YIELD_POLLS && atomic_get_relaxed(&e->catalog_waiters); i++)
        usleep(YIELD_POLL_US);
    pthread_mutex_lock(&e->catalog_lock);
}

/* Take a step for the garbage that writers have added during a long pass. */
static vel_status step_in_newer(pass *p) {
    survey_scope newer = {.begin = p->scope.end, .round = p->scope.round,
                          .one_input = p->scope.one_input};
    survey_result found;
    vel_status status = survey_log(p->e, &newer, &found);
    return status || !found.plan.slowdown ? status : take_step(p, &found.plan);
}

/* Give feed readers time to catch up. Those that keep the disk full are then overtaken. Returns
 * false if the pass is to end without their segments. */
static bool wait_for_readers(pass *p) {
    bool has_space = p->result->reclaimed > 0 && !reserve_shortfall(&p->e->log.reserve, 0);
    bool is_full = p->scope.demand & DEMAND_SPACE && !has_space;
    if (!is_full && (p->scope.demand != DEMAND_ALL || p->reader_polls >= READER_POLLS))
        return false;
    usleep(READER_POLL_US);
    p->scope.overtakes = ++p->reader_polls >= READER_POLLS_FULL;
    return true;
}

/* It ends, because it rewrites each segment of its scope at most once. */
static vel_status run_round(pass *p) {
    vel_status status = VEL_OK;
    survey_result found;
    p->scope.round = ++p->e->compaction_round;
    p->skipped.status = VEL_OK;
    while (!status && (p->scope.demand || !p->result->steps)) {
        if ((status = survey_log(p->e, &p->scope, &found))) break;
        if (found.plan.action) status = take_step(p, &found.plan);
        else if (!found.held_back || !wait_for_readers(p)) break;
        if (!status && p->scope.demand) status = step_in_newer(p);
        pass_yield_catalog_lock(p->e);
    }
    if (!status && p->skipped.status) *p->error = p->skipped;
    return status ? status : p->skipped.status;
}

vel_status pass_run(vel_engine *e, unsigned demand, pass_result *result, vel_error *error) {
    pass p = {.e = e, .scope.demand = demand, .result = result, .error = error};
    if (atomic_get_seq(&e->log.retired_bytes)) obsolete_delete(e, &result->reclaimed);
    /* Do this first, so that a persistent failure here does not roll the log on every attempt. */
    vel_status status = e->log.obsolete ? obsolete_remove(e, &result->reclaimed, error) : VEL_OK;
    if (status) return status;
    commit_lock_take(&e->commit_lock);
    /* Readers that keep up with the writers would never finish the active segment. */
    if (demand == DEMAND_ALL) log_roll(&e->log);
    if (!e->log.active) p.scope.first_output = e->log.next_id;
    p.scope.end = e->log.next_address;
    commit_lock_release(&e->commit_lock);
    /* Sealing frees the space that was preallocated at the end of a segment. */
    if (demand && (status = log_seal(&e->log, &e->commit_lock, false, error))) return status;
    /* The skipped segments may fit in the space that later ones have freed. */
    for (int round = 1;; round++) {
        int64_t before = result->reclaimed;
        status = run_round(&p);
        bool no_space = status == VEL_E_IO && file_error_is_disk_full(error);
        bool helped = result->reclaimed > before && !e->log.obsolete;
        if (!demand || !no_space || !helped || round == ROUNDS_MAX) return status;
    }
}
