/* merge_sort.h: a sort that a timeout or a cancellation can interrupt (limits.h).
 *
 * Thread-safe: the function only touches its arguments.
 */
#ifndef VEL_MERGE_SORT_H
#define VEL_MERGE_SORT_H

#include "base/base.h"

/* Like qsort. Returns VEL_OK; or VEL_E_STOPPED or VEL_E_NOMEM, after which the contents of the
 * array are unspecified. */
vel_status merge_sort(void *items, size_t count, size_t size,
                      int (*compare)(const void *, const void *));

#endif
