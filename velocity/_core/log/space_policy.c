/* space_policy.c: see space_policy.h. */
#include "log/space_policy.h"

#define MIB ((uint64_t)1 << 20)
/* The tolerated shares of garbage: */
#define SHARE_BUSY (1. / 2)
#define SHARE_TIGHT (1. / 6)
#define SHARE_FULL (1. / 10)
#define SHARE_CHEAP (9. / 10)    /* such a segment is rewritten whatever the others contain */
#define SHARE_SIMILAR (1. / 10)  /* a neighbor with this much less is rewritten in the same step */
#define GARBAGE_MIN MIB
#define FREE_MIN (64 * MIB)      /* with less, or with less than the log takes, space is short */
#define MERGEABLE_MAX 32
#define SMALL_SEGMENT MIB
#define HISTORY_SMALL_MAX 1000   /* each restart adds a small segment, which slows later opens */
#define PLAIN_HISTORY (256 * MIB)  /* is not discarded merely for compression */
#define SETTLED_AGE ((int64_t)3600 * 1000000000)  /* ns */
#define BACKLOG_MIN (16 * MIB)
#define SLOWDOWN_MAX 400

/* A state, and what follows from it. */
typedef struct {
    const space_state *state;
    const space_segment *at;
    uint32_t end;       /* later segments are retained */
    bool tight;         /* space matters more than time */
    double tolerated;   /* share of garbage */
    uint64_t live, content;     /* bytes of all segments */
    uint64_t garbage, blocked;  /* of the eligible ones: reclaimable, and needed tombstones */
} view;

typedef struct { uint32_t first, end; } range;

static uint64_t smaller(uint64_t a, uint64_t b) { return a < b ? a : b; }
static uint64_t content_of(const space_segment *s) { return s->live + s->dead + s->tombstones; }
static uint64_t surviving(const space_segment *s) { return s->live + s->tombstones; }
static bool has_history(const space_segment *s) { return s->form <= FORM_LOG; }

static bool is_eligible(const view *v, uint32_t i) {
    return i < v->end && !v->at[i].skipped && (v->tight || v->at[i].form != FORM_ACTIVE);
}

static bool is_settled(const view *v, const space_segment *s) {
    return s->newest < v->state->now - SETTLED_AGE;
}

/* --- history ---------------------------------------------------------------------------------- */

/* The position of the oldest segment with history that has less than `size` bytes after it. */
static uint32_t history_begin(const space_state *state, uint64_t size) {
    uint32_t first = state->count;
    for (uint64_t bytes = 0; first && bytes < size && has_history(&state->segments[first - 1]);)
        bytes += state->segments[--first].size;
    return first;
}

static uint32_t retained_begin(const space_state *state) {
    uint32_t first = state->count, small = 0;
    uint32_t oldest = history_begin(state, state->demand ? 0 : state->history_size);
    uint64_t bytes = 0;
    for (uint32_t i = state->count; state->history_age && i-- > oldest;) {
        const space_segment *s = &state->segments[i];
        bytes += s->size;
        small += s->size < SMALL_SEGMENT;
        if (bytes > state->disk_free / 2 || small > HISTORY_SMALL_MAX) break;
        if (s->newest > state->now - state->history_age) first = i;
    }
    return first;
}

/* --- tombstones ----------------------------------------------------------------------------------
 * A tombstone is needed while an older segment may hold a dead put with its id: one that has dead
 * puts, and was not cleaned after the tombstone was written. */

static int64_t clean_after(const space_segment *s, int64_t clean) {
    return s->dead && s->cleaned < clean ? s->cleaned : clean;
}

/* The tombstones at `position` are not needed up to this timestamp. */
static int64_t clean_until(const view *v, uint32_t position) {
    int64_t clean = INT64_MAX;
    for (uint32_t i = 0; i < position; i++) clean = clean_after(&v->at[i], clean);
    return clean;
}

static uint64_t garbage_of(const space_segment *s, int64_t clean) {
    return s->dead + (s->newest <= clean ? s->tombstones : 0);
}

static double share_of(const space_segment *s, int64_t clean) {
    return content_of(s) ? (double)garbage_of(s, clean) / (double)content_of(s) : 1;
}

static view view_of(const space_state *state) {
    bool is_short = state->disk_free < state->disk_used || state->disk_free < FREE_MIN;
    view v = {.state = state, .at = state->segments, .end = retained_begin(state)};
    v.tight = is_short || state->idle || state->demand;
    v.tolerated = state->demand ? SHARE_FULL : v.tight ? SHARE_TIGHT : SHARE_BUSY;
    int64_t clean = INT64_MAX;
    for (uint32_t i = 0; i < state->count; clean = clean_after(&v.at[i++], clean)) {
        const space_segment *s = &v.at[i];
        v.live += s->live;
        v.content += content_of(s);
        if (!is_eligible(&v, i)) continue;
        v.garbage += garbage_of(s, clean);
        v.blocked += content_of(s) - s->live - garbage_of(s, clean);
    }
    return v;
}

/* --- the rules, in order of precedence -----------------------------------------------------------
 * Each returns a zeroed range if it does not apply. */

/* The cost of a step's syncs and checkpoint, in bytes. */
static uint64_t step_cost(const view *v) { return v->state->output_size / 16; }

static bool is_worth_a_step(const view *v, uint64_t bytes) {
    return v->state->demand || bytes > smaller(GARBAGE_MIN, v->state->disk_free / 4);
}

/* Whether there is too little garbage to discard history for it. A consumer may still want to
 * resume after the retention, such as that of a small database that was closed for days. */
static bool spares_history(const view *v) {
    uint64_t gain = v->garbage + v->blocked;
    return !is_worth_a_step(v, gain) && gain < smaller(step_cost(v), v->state->history_size);
}

static bool is_removable(const view *v, uint32_t i, int64_t clean) {
    if (!is_eligible(v, i) || v->at[i].form == FORM_ACTIVE) return false;
    if (has_history(&v->at[i]) && spares_history(v)) return false;
    return garbage_of(&v->at[i], clean) == content_of(&v->at[i]);
}

/* Removing them needs no output, so it also works on a full disk. */
static range dead_segments(const view *v) {
    int64_t clean = INT64_MAX;
    for (uint32_t i = 0; i < v->end; clean = clean_after(&v->at[i++], clean)) {
        uint32_t end = i;
        while (is_removable(v, end, clean)) end++;
        if (end > i) return (range){i, end};
    }
    return (range){0};
}

/* The eligible segment at `first`, and as many later ones as fit in one output with it. */
static range merged_from(const view *v, uint32_t first) {
    uint64_t bytes = surviving(&v->at[first]);
    uint32_t end = first + 1;
    while (is_eligible(v, end) && (bytes += surviving(&v->at[end])) < v->state->merged_size) end++;
    return (range){first, end};
}

/* Going from oldest to newest leaves no tombstone. */
static range oldest_with_garbage(const view *v) {
    int64_t clean = INT64_MAX;
    for (uint32_t i = 0; i < v->end; clean = clean_after(&v->at[i++], clean)) {
        if (!is_eligible(v, i)) continue;
        range r = merged_from(v, i);
        if (garbage_of(&v->at[i], clean) || r.end > i + 1) return r;
    }
    return (range){0};
}

static uint32_t count_mergeable(const view *v) {
    uint32_t count = 0;
    for (uint32_t i = 1; i < v->end; i++)
        count += is_eligible(v, i - 1) && is_eligible(v, i) &&
                 surviving(&v->at[i - 1]) + surviving(&v->at[i]) < v->state->merged_size;
    return count;
}

static range longest_merge(const view *v) {
    range best = {0};
    for (uint32_t i = 0; i < v->end;) {
        range r = is_eligible(v, i) ? merged_from(v, i) : (range){i, i + 1};
        if (r.end > i + 1 && r.end - i > best.end - best.first) best = r;
        i = r.end;
    }
    return best;
}

/* The input also counts against the limit of an output, so that space returns in short steps. */
static uint64_t weight_of(const space_segment *s) {
    return surviving(s) > content_of(s) / 8 ? surviving(s) : content_of(s) / 8;
}

/* Whether a neighbor joins a rewrite. If so, its weight is added to *bytes. */
static bool joins(const view *v, uint32_t i, double share, int64_t clean, uint64_t *bytes) {
    if (!is_eligible(v, i)) return false;
    const space_segment *s = &v->at[i];
    uint64_t limit = v->state->output_size;
    bool is_remnant = !has_history(s) && surviving(s) < limit / 16;
    if (*bytes + weight_of(s) >= limit || !(is_remnant || share_of(s, clean) > share)) return false;
    *bytes += weight_of(s);
    return true;
}

static range with_neighbors(const view *v, uint32_t position) {
    int64_t clean = clean_until(v, position);
    double share = share_of(&v->at[position], clean) - SHARE_SIMILAR;
    if (v->tight) share = SHARE_FULL;
    uint64_t bytes = weight_of(&v->at[position]);
    range r = {position, position + 1};
    while (r.first && joins(v, r.first - 1, share, clean, &bytes)) r.first--;
    while (joins(v, r.end, share, clean, &bytes)) r.end++;
    return r;
}

static range emptiest(const view *v) {
    if (!is_worth_a_step(v, v->garbage)) return (range){0};
    bool excessive = (double)(v->content - v->live) > v->tolerated * (double)v->content;
    double least = excessive || v->state->demand ? v->tolerated : SHARE_CHEAP, best_gain = 0;
    uint32_t best = 0;
    int64_t clean = INT64_MAX;
    for (uint32_t i = 0; i < v->end; clean = clean_after(&v->at[i++], clean)) {
        const space_segment *s = &v->at[i];
        if (!is_eligible(v, i) || share_of(s, clean) <= least) continue;
        if (s->form == FORM_ACTIVE && !is_worth_a_step(v, garbage_of(s, clean))) continue;
        double gain = (double)garbage_of(s, clean) / (double)(content_of(s) + step_cost(v) + 1);
        if (gain <= best_gain) continue;
        best_gain = gain;
        best = i;
    }
    return best_gain > 0 ? with_neighbors(v, best) : (range){0};
}

/* If many tombstones are needed, a segment that needs the oldest of them. */
static range needing_tombstones(const view *v) {
    bool excessive = (double)v->blocked > v->tolerated / 2 * (double)v->content;
    if (!excessive || !is_worth_a_step(v, v->blocked)) return (range){0};
    const space_segment *blocked = v->at;
    for (int64_t clean = INT64_MAX; !blocked->tombstones || blocked->newest <= clean; blocked++)
        clean = clean_after(blocked, clean);
    uint32_t i = 0;
    while (clean_after(&v->at[i], INT64_MAX) >= blocked->newest) i++;
    return is_eligible(v, i) ? (range){i, i + 1} : (range){0};
}

static range oldest_to_compress(const view *v) {
    uint32_t plain = history_begin(v->state, v->state->demand & DEMAND_ALL ? 0 : PLAIN_HISTORY);
    for (uint32_t i = 0; i < v->end; i++) {
        const space_segment *s = &v->at[i];
        if (!is_eligible(v, i) || s->form == FORM_COMPRESSED || s->unread) continue;
        bool has_garbage = s->dead > GARBAGE_MIN && share_of(s, 0) > SHARE_FULL;
        if (v->tight ? i < plain || has_garbage : i < plain && !has_garbage && is_settled(v, s))
            return (range){i, i + 1};
    }
    return (range){0};
}

/* --- the plan --------------------------------------------------------------------------------- */

/* It rises linearly with the garbage that compaction should have reclaimed already. */
static uint32_t slowdown_of(const view *v) {
    uint64_t allowed = smaller(v->live + v->live / 8 + BACKLOG_MIN, v->state->disk_free);
    uint64_t backlog = v->garbage + v->blocked;
    if (backlog <= allowed) return 0;
    return (uint32_t)smaller(100 * (backlog - allowed) / (allowed / 4 + BACKLOG_MIN), SLOWDOWN_MAX);
}

static range to_rewrite(const view *v, uint32_t mergeable) {
    if (v->state->demand & DEMAND_ALL) return oldest_with_garbage(v);
    if (mergeable > MERGEABLE_MAX) return longest_merge(v);
    range r = emptiest(v);
    return r.end ? r : needing_tombstones(v);
}

space_plan space_decide(const space_state *state) {
    const view v = view_of(state);
    space_plan plan = {.mergeable = count_mergeable(&v)};
    range r;
    if ((r = dead_segments(&v)).end) plan.action = SPACE_REMOVE;
    else if ((r = to_rewrite(&v, plan.mergeable)).end) plan.action = SPACE_REWRITE;
    else if ((r = oldest_to_compress(&v)).end) plan.action = SPACE_COMPRESS;
    else return plan;
    if (plan.action != SPACE_COMPRESS) plan.slowdown = slowdown_of(&v);
    if (v.at[r.end - 1].form == FORM_ACTIVE) plan.action = SPACE_ROLL;
    plan.first = r.first;
    plan.end = r.end;
    plan.compress = v.tight || is_settled(&v, &v.at[r.end - 1]);
    plan.clean_until = clean_until(&v, r.first);
    return plan;
}
