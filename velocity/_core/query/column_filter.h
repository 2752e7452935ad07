/* column_filter.h: evaluates filters on cached columns.
 *
 * It supports conjunctions of conditions on top-level fields that need no Python. filter.h
 * evaluates a condition once for each distinct value that has a code.
 *
 * Threads: one at a time; between column_cache_enter and column_cache_leave.
 */
#ifndef VEL_COLUMN_FILTER_H
#define VEL_COLUMN_FILTER_H

#include "eval/filter.h"
#include "query/column_cache.h"

#define COLUMN_BLOCK 2048u  /* rows evaluated at a time, so that they stay in the L1 cache */

typedef struct {
    const vel_filter *filter;  /* NULL: every row matches */
    uint32_t positions[FILTER_FUSED_MAX];  /* of the conditions' columns in the request */
    uint8_t *answers[FILTER_FUSED_MAX];    /* by code: 1 or 0; owned */
    int64_t only[FILTER_FUSED_MAX];        /* the one code that matches; -1: none or several */
} column_filter;

/* Request the columns of a filter, which may be NULL. Returns false if it is not supported. */
bool column_filter_request(column_filter *x, vel_filter *f, column_request *r);
/* Call it after column_cache_enter. VEL_OK, VEL_E_NOMEM, or VEL_NOT_FOUND if the documents must be
 * scanned. Call column_filter_close in all cases. */
vel_status column_filter_open(column_filter *x, const column_request *r);
void column_filter_close(column_filter *x);

/* Test the next rows, at most COLUMN_BLOCK, from row `from` on: its byte in `matches` is set to 1
 * if it matches, else 0. Returns how many rows it tested; 0 after the last. */
size_t column_filter_next(const column_filter *x, const column_request *r, size_t from,
                          uint8_t *matches);

/* Keep only the matches whose values are in [low, high], or only the others if `flip` is 1. */
void column_keep_range(const int64_t *values, size_t count, int64_t low, int64_t high,
                       uint8_t flip, uint8_t *matches);
/* Count the matches among at most COLUMN_BLOCK rows. */
size_t column_count_matches(const uint8_t *matches, size_t count);
/* The common type of `count` rows, or 0 if they differ. */
uint8_t column_one_type(const uint8_t *types, size_t count);

#endif
