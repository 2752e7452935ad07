/* column_filter.h: answers filters from cached columns.
 *
 * It works for filters whose conditions are all on top-level fields, must all hold, and need no
 * Python. filter.h evaluates a condition, once for each distinct value that has a code.
 *
 * Threads: one at a time; between column_cache_enter and column_cache_leave.
 */
#ifndef VEL_COLUMN_FILTER_H
#define VEL_COLUMN_FILTER_H

#include "eval/filter.h"
#include "query/column_cache.h"

#define COLUMN_BLOCK 2048u  /* rows that are answered at a time: they stay in the nearest cache */

typedef struct {
    const vel_filter *filter;  /* NULL: every row matches */
    uint32_t positions[FILTER_FUSED_MAX];     /* of the conditions' columns in the request */
    uint8_t *answers[FILTER_FUSED_MAX];    /* by code: 1 or 0; owned */
    int64_t only[FILTER_FUSED_MAX];        /* the one code that matches; -1: none or several */
} column_filter;

/* Ask for the columns of a filter, which may be NULL. False: only the documents can answer. */
bool column_filter_request(column_filter *x, vel_filter *f, column_request *r);
/* Call it after column_cache_enter. VEL_OK or VEL_E_NOMEM. Call column_filter_close in both
 * cases. */
vel_status column_filter_open(column_filter *x, const column_request *r);
void column_filter_close(column_filter *x);

/* Test the next rows, at most COLUMN_BLOCK, from row `from` on: each gets 1 if it matches, else 0.
 * Returns how many rows it tested; 0 after the last. */
size_t column_filter_next(const column_filter *x, const column_request *r, size_t from,
                          uint8_t *matches);

/* Keep only matches whose values are from `low` to `high`; with flip 1 keep only the others. */
void column_keep_range(const int64_t *values, size_t count, int64_t low, int64_t high,
                       uint8_t flip, uint8_t *matches);
/* How many of at most COLUMN_BLOCK rows match. */
size_t column_count_matches(const uint8_t *matches, size_t count);
/* The type that all of some rows have, or 0. */
uint8_t column_one_type(const uint8_t *types, size_t count);

#endif
