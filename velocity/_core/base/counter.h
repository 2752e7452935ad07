/* counter.h: a striped counter for concurrent increments.
 *
 * Most threads get a cache line of their own. Contention on a shared line would cost more than
 * reading a document.
 *
 * Thread-safe. A sum may miss concurrent increments. A zeroed counter is 0.
 */
#ifndef VEL_COUNTER_H
#define VEL_COUNTER_H

#include "base/base.h"

#define THREAD_STRIPES 16
#define THREAD_STACK_BITS 23  /* stacks are usually 8 MiB each, and adjacent */

/* The calling thread's stripe, below THREAD_STRIPES. Concurrent threads usually get different
 * stripes. It is computed from the stack address, so it reads no memory. */
VEL_INLINE uint32_t thread_stripe(void) {
    uintptr_t stack = (uintptr_t)__builtin_frame_address(0);
    return stack >> THREAD_STACK_BITS & (THREAD_STRIPES - 1);
}

typedef struct {
    struct {
        uint64_t count;
        char pad[56];
    } stripes[THREAD_STRIPES];
} vel_counter;

VEL_INLINE void counter_add(vel_counter *t, uint64_t count) {
    atomic_add_relaxed(&t->stripes[thread_stripe()].count, count);
}
VEL_INLINE uint64_t counter_sum(const vel_counter *t) {
    uint64_t sum = 0;
    for (size_t i = 0; i < THREAD_STRIPES; i++) sum += atomic_get_relaxed(&t->stripes[i].count);
    return sum;
}

#endif
