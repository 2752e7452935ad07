/* filter_scan.c: see filter_scan.h. */
#include "query/filter_scan.h"

#include "base/limits.h"
#include "db/block.h"
#include "keydir/read.h"
#include "query/column_filter.h"
#include "query/ordered_scan.h"
#include "scan/memory_scan.h"
#include "value/unknown_tags.h"

#define SCAN_BYTES (1u << 20)       /* a call ends after collecting this many bytes */

static vel_status scan_record(void *context, vel_engine *e, const uint8_t *record) {
    vel_scan *s = context;
    filter_result answer;
    vel_status status = scan_test(s, record, &answer);
    if (status || answer == FILTER_NO) return status;
    if (answer == FILTER_MAYBE) return record_append(&s->unsure, record);
    status = scan_match(s, record);
    return !status && s->count >= s->limit ? VEL_END : status;
}

/* Whether the scan only counts all matches. */
static bool counts_all(const vel_scan *s) {
    return !s->collect && !s->skip && s->limit == UINT64_MAX && !s->filter->needs_python;
}

vel_status engine_count_cached(vel_view *view, vel_filter *f, uint64_t *found) {
    column_request r = {0};
    column_filter filter;
    uint8_t matches[COLUMN_BLOCK];
    *found = 0;
    if (!column_filter_request(&filter, f, &r) || !column_cache_enter(view, &r))
        return VEL_NOT_FOUND;
    vel_status status = column_filter_open(&filter, &r);
    for (size_t at = 0, count; !status && (count = column_filter_next(&filter, &r, at, matches));
         at += count)
        *found += column_count_matches(matches, count);
    column_cache_leave(view->c);
    column_filter_close(&filter);
    return status;
}

/* Count from cached columns. Returns false if the documents must be scanned. */
static bool count_cached(vel_scan *s) {
    return s->walk.done =
               !s->walk.cursor && !engine_count_cached(s->walk.view, s->filter, &s->count);
}

static bool is_explicit(const vel_view *v) {
    return v && !(v->snapshot->flags & SNAPSHOT_IMPLICIT);
}

static vel_status scan_step(vel_engine *e, vel_collection *c, vel_scan *s, vel_error *error) {
    vel_status status = VEL_OK;
    if (counts_all(s))
        return count_cached(s) ? VEL_OK : memory_visit_next(e, c, &s->walk, scan_record, s, error);
    bool ordered = s->collect && !s->any_order &&
                   (s->round || s->walk.table_order || s->headers || s->skip ||
                    s->limit != UINT64_MAX);
    /* While a memory-first database is warming up, use the order that it will have afterwards. If
     * it outgrows its memory, keep the order in which the scan began. */
    bool bounded = engine_evicts_to_log(e) && !s->walk.table_order;
    bool by_hash = ordered && (bounded || is_explicit(s->walk.view));
    s->walk.table_order = ordered && !by_hash;
    for (int64_t end = 0; !s->walk.done;) {
        if ((status = limits_check())) break;
        bool in_rounds = by_hash || (bounded && s->headers && !s->walk.cursor);
        status = in_rounds ? ordered_scan_next(e, c, s, error)
                           : engine_visit_next(e, c, &s->walk, scan_record, s, error);
        /* Catching up with inserts would multiply the memory of a scan with many matches. */
        if (s->unsure.size + s->found.size >= SCAN_BYTES) s->walk.pace = (vel_pace){0};
        if (s->unsure.size || s->found.size >= (s->headers ? 1 : SCAN_BYTES)) break;
        if (status || s->walk.done) break;
        if (!end) end = clock_monotonic_ns() + LIMITS_STEP_NS;
        else if (clock_monotonic_ns() > end) break;
    }
    if (status == VEL_END) {
        s->walk.done = true;
        status = VEL_OK;
    }
    return status;
}

vel_status engine_scan_next(vel_engine *e, vel_collection *c, vel_scan *s, vel_error *error) {
    return REJECT_UNKNOWN_TAGS(scan_step(e, c, s, error), error);
}

void scan_close(vel_scan *s) {
    walk_close(&s->walk);
    ordered_scan_close(s);
    buffer_free(&s->found);
    buffer_free(&s->unsure);
}
