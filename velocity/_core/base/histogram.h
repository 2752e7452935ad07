/* histogram.h: a histogram of how long something took.
 *
 * Thread-safe. A sum may miss what is being added at that moment. Zeroed times are empty.
 */
#ifndef VEL_HISTOGRAM_H
#define VEL_HISTOGRAM_H

#include "base/base.h"

/* Bucket i has what took at most HISTOGRAM_FIRST << i ns, and longer than the one before. The last
 * one has all that took longer. */
#define HISTOGRAM_FIRST 256
#define HISTOGRAM_BUCKETS 28

typedef struct {
    uint64_t buckets[HISTOGRAM_BUCKETS];
    uint64_t ns;  /* together */
} vel_histogram;

/* Add a time that counts `weight` times. A negative time counts as 0: clocks may go back. */
VEL_INLINE void histogram_add(vel_histogram *t, int64_t ns, uint64_t weight) {
    uint32_t at = 0;
    if (ns < 0) ns = 0;
    if (ns > HISTOGRAM_FIRST)
        at = 64 - (uint32_t)__builtin_clzll((uint64_t)(ns - 1) / HISTOGRAM_FIRST);
    if (at >= HISTOGRAM_BUCKETS) at = HISTOGRAM_BUCKETS - 1;
    atomic_add_relaxed(&t->buckets[at], weight);
    atomic_add_relaxed(&t->ns, (uint64_t)ns * weight);
}

#endif
