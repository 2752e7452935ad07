/* work.h: counts the documents that the engines of a process examine, for the growth tests.
 *
 * A document is examined when a scan reaches it in a hash table, an index, the ordered ids or a
 * cached column. Reads by id do not count. While counting is off, it costs one relaxed load.
 *
 * Thread-safe.
 */
#ifndef VEL_WORK_H
#define VEL_WORK_H

#include "base/base.h"

extern bool work_counted;  /* atomic */

/* Start counting. Call it before the first engine opens: buffers are then not pooled, so that the
 * allocator sees all the memory that a call uses. */
void work_count_start(void);
uint64_t work_examined(void);

void work_add(uint64_t documents) __attribute__((cold));
VEL_INLINE bool work_is_counted(void) { return atomic_get_relaxed(&work_counted); }
VEL_INLINE void work_examine(uint64_t documents) {
    if (vel_unlikely(work_is_counted())) work_add(documents);
}

#endif
