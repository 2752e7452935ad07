/* filter_scan.h: finds the documents of a collection that match a filter by testing all of them.
 *
 * A scan that skips or limits its matches, or collects headers, returns them in an order that does
 * not depend on the contents of the cache, on updates or on compaction, so that pages do not
 * overlap. In the bounded modes that is the order of the ids' hashes (ordered_scan.h). So it is in
 * an explicit snapshot, where the order must not depend on inserts and deletes either.
 *
 * Threads: a scan belongs to one thread. It runs without the GIL, concurrently with writers.
 */
#ifndef VEL_FILTER_SCAN_H
#define VEL_FILTER_SCAN_H

#include "base/limits.h"
#include "eval/filter.h"
#include "scan/scan.h"
#include "value/projection.h"

#define SCAN_CHECK_BYTES (1u << 20)  /* tested between two checks of the limits */

typedef struct {
    vel_filter *filter;
    uint64_t skip, limit;      /* matches still to skip; maximum number of matches */
    bool collect;              /* copy the matches, not only count them */
    bool headers;              /* copy them without their fields, a few thousand per call */
    bool any_order;            /* the order of the matches does not matter, which can be faster */
    uint64_t count;            /* matches so far, excluding skipped ones */
    uint64_t examined;         /* documents tested; 0 if cached columns were used */
    uint64_t unchecked;        /* bytes tested since the limits of the call were checked */
    vel_walk walk;
    struct scan_round *round;  /* owned; see ordered_scan.h */
    /* Records, each 8-aligned: matches, and undecided ones for Python to evaluate. The caller
     * empties both between calls. */
    vel_buffer found, unsure;
} vel_scan;

VEL_INLINE void scan_collect_headers(vel_scan *s) { s->headers = true; }
/* Free the memory of a scan, whether or not it is done. It never waits. */
void scan_close(vel_scan *s);

/* Continue a scan until it has found records, reached the limit, tested all documents (then
 * walk.done is set), or run for tens of milliseconds. Start with all fields zero except filter,
 * skip, limit (at least 1), collect and walk.view, which only a scan that collects may lack.
 * Without the GIL. */
vel_status engine_scan_next(vel_engine *e, vel_collection *c, vel_scan *s, vel_error *error);

/* Count the matching documents from cached columns alone. Returns VEL_NOT_FOUND if the documents
 * must be scanned. Without the GIL. */
vel_status engine_count_cached(vel_view *view, vel_filter *f, uint64_t *count);
/* Test a record, and count it as examined. Returns VEL_OK or VEL_E_STOPPED. */
VEL_INLINE vel_status scan_test(vel_scan *s, const uint8_t *record, filter_result *answer) {
    vel_record r;
    s->examined++;
    record_read(record, &r);
    /* Resolve after finding the record, so that all its names are visible. */
    filter_resolve(s->filter);
    *answer = filter_try_record(s->filter, &r);
    if (vel_likely((s->unchecked += r.size) < SCAN_CHECK_BYTES)) return VEL_OK;
    s->unchecked = 0;
    return limits_check();
}
/* Handle a record that matches: skip it, or count it and copy it if the scan collects. VEL_OK or
 * VEL_E_NOMEM. */
VEL_INLINE vel_status scan_match(vel_scan *s, const uint8_t *record) {
    if (s->skip) {
        s->skip--;
        return VEL_OK;
    }
    s->count++;
    if (!s->collect) return VEL_OK;
    return s->headers ? record_append_header(&s->found, record) : record_append(&s->found, record);
}

#endif
