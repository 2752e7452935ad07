/* filter_scan.h: finds the documents of a collection that match a filter by testing all of them.
 *
 * Threads: a scan belongs to one thread. It runs without the GIL, pinned for a chunk of the table
 * at a time, concurrently with writers. A document that exists throughout the scan is tested
 * exactly once.
 */
#ifndef VEL_FILTER_SCAN_H
#define VEL_FILTER_SCAN_H

#include "eval/filter.h"
#include "scan/scan.h"
#include "value/projection.h"

typedef struct {
    vel_filter *filter;
    uint64_t skip, limit;      /* matches still to skip; maximum number of matches */
    bool collect;              /* copy the matches, not only count them */
    bool headers;              /* copy them without their fields, a table chunk per call */
    uint64_t count;            /* matches so far, excluding skipped ones */
    uint64_t examined;         /* documents tested; 0 if cached columns were used */
    vel_walk walk;
    /* Records, each 8-aligned: matches, and undecided ones for Python to evaluate. The caller
     * empties both between calls, and frees them. */
    vel_buffer found, unsure;
} vel_scan;

VEL_INLINE void scan_collect_headers(vel_scan *s) { s->headers = true; }

/* Continue a scan until it has found records, reached the limit, tested all documents (then
 * walk.done is set), or tested a few hundred thousand. Each document is tested in place, as it is
 * at that moment. Start with all fields zero except filter, skip, limit (at least 1) and collect.
 * Without the GIL. */
vel_status engine_scan_next(vel_engine *e, vel_collection *c, vel_scan *s, vel_error *error);

/* Count the matching documents from cached columns alone. Returns VEL_NOT_FOUND if the documents
 * must be scanned. Without the GIL. */
vel_status engine_count_cached(vel_engine *e, vel_collection *c, vel_filter *f, uint64_t *count);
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
