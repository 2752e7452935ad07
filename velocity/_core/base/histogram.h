/* histogram.h: a latency histogram.
 *
 * Thread-safe. A sum may miss concurrent additions. A zeroed histogram is empty.
 */
#ifndef VEL_HISTOGRAM_H
#define VEL_HISTOGRAM_H

#include "base/base.h"

/* Bucket i counts the durations of at most HISTOGRAM_FIRST << i ns that are too long for bucket i -
 * 1. The last bucket has no upper bound. */
#define HISTOGRAM_FIRST 256
#define HISTOGRAM_BUCKETS 28

typedef struct {
    uint64_t buckets[HISTOGRAM_BUCKETS];
    uint64_t ns;  /* sum of all durations */
} vel_histogram;

/* Record a duration `weight` times. A negative one counts as 0: clocks may step backwards. */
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
