/* budget.c: see budget.h. */
#include "base/budget.h"

static uint64_t limit;  /* atomic */

void budget_set_limit(uint64_t bytes) { atomic_set_relaxed(&limit, bytes); }

uint64_t budget_of(uint64_t most, uint32_t divisor) {
    uint64_t part = atomic_get_relaxed(&limit) / divisor;
    return part && part < most ? part : most;
}
