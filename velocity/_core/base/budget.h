/* budget.h: scales buffers to the memory limit of the process, as py/platform/cgroup.py does.
 *
 * Threads: any.
 */
#ifndef VEL_BUDGET_H
#define VEL_BUDGET_H

#include "base/base.h"

/* bytes: 0 for no limit. */
void budget_set_limit(uint64_t bytes);
/* `most` bytes, or 1/divisor of the limit if that is less. */
uint64_t budget_of(uint64_t most, uint32_t divisor);

#endif
