/* column_top.h: top-k selection on cached columns. Only the selected documents are read, and those
 * that tie with the last of them.
 *
 * The sort key is one top-level field whose values are missing or of one group: ints and floats,
 * times, decimals, or dates and naive times.
 *
 * Threads: see column_cache.h.
 */
#ifndef VEL_COLUMN_TOP_H
#define VEL_COLUMN_TOP_H

#include "eval/filter.h"
#include "eval/sort.h"
#include "query/column_cache.h"

/* Add the first matching documents in sort order to `order`. A NULL filter matches all. Returns
 * VEL_OK; VEL_NOT_FOUND if nothing was added and the caller must scan the documents; VEL_E_NOMEM or
 * VEL_E_CORRUPT. Without the GIL. */
vel_status engine_top_cached(vel_view *view, vel_filter *f, vel_sort *order, vel_error *error);

#endif
