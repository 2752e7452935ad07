/* bloom.h: blocked Bloom filters. All bits of a key are in one word, so a lookup costs one load.
 * The filters are stored in files, so these functions are part of the on-disk format.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_BLOOM_H
#define VEL_BLOOM_H

#include "base/base.h"

/* The bits that a key sets in its word: at most four. */
VEL_INLINE uint64_t bloom_bits(uint64_t key) {
    uint64_t mixed = key * 0x9E3779B97F4A7C15u, bits = 0;
    for (int i = 0; i < 4; i++, mixed <<= 6) bits |= (uint64_t)1 << (mixed >> 58);
    return bits;
}
VEL_INLINE bool bloom_excludes(uint64_t word, uint64_t key) { return bloom_bits(key) & ~word; }

#endif
