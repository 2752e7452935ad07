/* live_bitmap.h: records which puts of a sealed segment are live, in place of a rewrite for which
 * the disk has no space.
 *
 * Recovery ignores the other puts, so their tombstones can be dropped. A deleted document then
 * takes one bit instead of a record, and a segment of any size can be emptied. The manifest stores
 * the bitmap until the segment is rewritten or removed.
 *
 * Thread-safe: a bitmap is immutable once it is shared. NULL stands for one with all bits set.
 */
#ifndef VEL_LIVE_BITMAP_H
#define VEL_LIVE_BITMAP_H

#include "base/base.h"
#include "base/xxh3.h"

typedef struct {
    uint32_t holds;   /* atomic reference count */
    uint32_t stride;  /* bytes of the segment per bit; no put is smaller */
    uint32_t size;    /* bytes of `bits`; later bits count as 0 */
    uint8_t bits[];
} live_bitmap;

/* A bitmap with no bit set and one reference, or NULL if out of memory. */
VEL_INLINE live_bitmap *live_bitmap_new(uint32_t stride, uint32_t size) {
    live_bitmap *b = calloc(1, sizeof *b + size);
    if (b) *b = (live_bitmap){.holds = 1, .stride = stride, .size = size};
    return b;
}

VEL_INLINE live_bitmap *live_bitmap_hold(live_bitmap *b) {
    if (b) atomic_add_relaxed(&b->holds, 1);
    return b;
}

VEL_INLINE void live_bitmap_release(live_bitmap *b) {
    if (b && !__atomic_sub_fetch(&b->holds, 1, __ATOMIC_ACQ_REL)) free(b);
}

/* Replace the reference in *to with a new one to `b`. */
VEL_INLINE void live_bitmap_assign(live_bitmap **to, live_bitmap *b) {
    live_bitmap *old = *to;
    *to = live_bitmap_hold(b);
    live_bitmap_release(old);
}

/* In these two, `at` is the offset of a put in its uncompressed segment. */
VEL_INLINE void live_bitmap_add(live_bitmap *b, uint64_t at) {
    uint64_t bit = at / b->stride;
    b->bits[bit / 8] |= (uint8_t)(1 << bit % 8);
}

VEL_INLINE bool live_bitmap_has(const live_bitmap *b, uint64_t at) {
    if (vel_likely(!b)) return true;
    uint64_t bit = at / b->stride;
    return bit / 8 < b->size && b->bits[bit / 8] >> bit % 8 & 1;
}

VEL_INLINE uint64_t live_bitmap_hash(const live_bitmap *b, uint64_t seed) {
    return b ? xxh3_64(b->bits, b->size, seed) : seed;
}

#endif
