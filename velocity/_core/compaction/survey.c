/* survey.c: see survey.h. */
#include "compaction/survey.h"

/* A database is idle once a period has had at most this much traffic to and from the log. */
#define IDLE_PERIOD ((int64_t)30 * 1000000000)  /* ns */
#define IDLE_BYTES ((uint64_t)4 << 20)
#define MISS_BYTES 4096u                        /* the traffic that a cache miss counts as */
#define ROLL_MIN ((uint64_t)1 << 20)            /* see is_skipped */

static bool update_idle(vel_engine *e, int64_t now) {
    vel_activity *a = &e->activity;
    uint64_t traffic = e->log.appended + MISS_BYTES * counter_sum(&e->cache_misses);
    if (!a->since) a->since = e->stamps.last ? e->stamps.last : now;  /* at open */
    bool busy = traffic - a->traffic > IDLE_BYTES || now < a->since;
    if (busy || now - a->since >= IDLE_PERIOD) *a = (vel_activity){traffic, now, !busy};
    return a->idle;
}

static bool is_skipped(const vel_engine *e, const survey_scope *scope, const vel_segment *s) {
    if (s->first < scope->begin || (scope->end && s->first >= scope->end)) return true;
    if (scope->round && s->visited == scope->round) return true;
    if (scope->demand & DEMAND_ALL) return false;
    /* After a failure, each retry would otherwise leave one more file. */
    if (s == e->log.active && e->compaction_delay) return s->live_bytes || s->put_bytes < ROLL_MIN;
    return s->corrupt;
}

static space_form form_of(const vel_log *log, const vel_segment *s) {
    if (s->kind == SEGMENT_LOG) return s == log->active ? FORM_ACTIVE : FORM_LOG;
    return segment_is_compressed(s->kind, s->salt) ? FORM_COMPRESSED : FORM_STORED;
}

static space_state describe(vel_engine *e, const survey_scope *scope, space_segment *segments) {
    const vel_log *log = &e->log;
    for (uint32_t i = 0; i < log->count; i++) {
        const vel_segment *s = log->list[i];
        bool is_clean = scope->first_output && s->kind != SEGMENT_LOG &&
                        s->id >= scope->first_output;
        segments[i] = (space_segment){
            .form = form_of(log, s), .size = s->tail, .live = s->live_bytes,
            .dead = s->put_bytes - s->live_bytes, .tombstones = s->tombstone_bytes,
            .newest = s->max_stamp, .cleaned = is_clean ? INT64_MAX : s->cleaned_stamp,
            .skipped = is_skipped(e, scope, s)};
    }
    int64_t now = clock_wall_ns();
    return (space_state){
        .segments = segments, .count = log->count,
        .disk_used = log_disk_usage(log), .disk_free = log_free_space(log),
        .output_size = scope->one_input ? 0 : log_output_size(log),
        .merged_size = scope->one_input ? 0 : log_merged_size(log),
        .history_size = e->options.history_size, .history_age = e->options.history_age,
        .now = now, .idle = update_idle(e, now), .demand = scope->demand};
}

static void add_readers(const vel_engine *e, const space_state *state, bool with_weak,
                        space_segment *segments) {
    uint64_t held = changes_held(e, with_weak), unread = changes_unread(e, with_weak);
    for (uint32_t i = 0; i < e->log.count; i++) {
        if (e->log.list[i]->kind != SEGMENT_LOG) continue;
        if (with_weak && segments[i].newest <= state->now - state->history_age) continue;
        segments[i].skipped |= e->log.list[i]->last_seq > held;
        segments[i].unread |= e->log.list[i]->last_seq > unread;
    }
}

static survey_result decide(vel_engine *e, const survey_scope *scope, space_segment *segments) {
    space_state state = describe(e, scope, segments), later = state;
    later.idle = true;
    later.history_age = 0;
    survey_result result = {.plan = space_decide(&state)};
    if (!scope->round) result.postponed = result.plan.action || space_decide(&later).action;
    if (!result.plan.action || scope->overtakes) return result;
    add_readers(e, &state, false, segments);  /* only now, because it makes system calls */
    if (!(scope->demand & DEMAND_ALL)) add_readers(e, &state, true, segments);
    bool reclaims = result.plan.action != SPACE_COMPRESS;
    result.plan = space_decide(&state);
    result.held_back = reclaims && !result.plan.action;
    return result;
}

vel_status survey_log(vel_engine *e, const survey_scope *scope, survey_result *out) {
    *out = (survey_result){0};
    log_measure_free_space(&e->log);
    commit_lock_take(&e->commit_lock);
    space_segment *segments = malloc((e->log.count + 1) * sizeof *segments);
    vel_status status = segments ? VEL_OK : VEL_E_NOMEM;
    if (!status) *out = decide(e, scope, segments);
    bool backs_off = !scope->demand && clock_monotonic_ns() < e->compression_next;
    if (out->plan.action == SPACE_COMPRESS && backs_off) out->plan.action = SPACE_NONE;
    commit_lock_release(&e->commit_lock);
    free(segments);
    return status;
}
