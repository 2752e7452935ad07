/* xxh3.h: XXH3-64 with a seed, written from the public specification (doc/xxhash_spec.md of
 * xxHash).
 *
 * Ids are hashed with it (the seed is the database's), and so is every checksum on disk.
 * tests/unit/core/test_hash.py compares it with the `xxhash` package. Thread-safe: no state. For
 * inputs up to 240 bytes, the usual case, it reads the input and a constant of 192 bytes only.
 *
 * For inputs of up to 8 bytes the seed is only added to a constant and combined with the input by
 * XOR, so different inputs collide under seeds that are close together. Never compare hashes made
 * with such seeds, and never put a flag or a number into a seed for domain separation.
 *
 * Inputs up to 16 bytes are hashed inline: most ids are that short, and few instructions are left
 * when the compiler knows the size. Names follow the specification.
 *
 * The hash is as fast as libxxhash on small inputs, but several times slower on kilobytes.
 */
#ifndef VEL_XXH3_H
#define VEL_XXH3_H

#include "base/base.h"

#define XXH3_SECRET_SIZE 192
extern const uint8_t xxh3_secret[XXH3_SECRET_SIZE];

VEL_INLINE uint64_t xxh3_secret_u64(size_t at) { return load_u64(xxh3_secret + at); }
VEL_INLINE uint64_t xxh3_rotate_left(uint64_t x, int bits) { return x << bits | x >> (64 - bits); }
VEL_INLINE uint64_t xxh3_multiply_fold(uint64_t a, uint64_t b) {
    unsigned __int128 product = (unsigned __int128)a * b;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}
VEL_INLINE uint64_t xxh3_avalanche(uint64_t x) {
    x ^= x >> 37;
    x *= 0x165667919E3779F9u;
    return x ^ x >> 32;
}

VEL_INLINE uint64_t xxh3_9_to_16(const uint8_t *in, size_t size, uint64_t seed) {
    uint64_t low = ((xxh3_secret_u64(24) ^ xxh3_secret_u64(32)) + seed) ^ load_u64(in);
    uint64_t high = ((xxh3_secret_u64(40) ^ xxh3_secret_u64(48)) - seed) ^ load_u64(in + size - 8);
    return xxh3_avalanche(size + __builtin_bswap64(low) + high + xxh3_multiply_fold(low, high));
}
VEL_INLINE uint64_t xxh3_4_to_8(const uint8_t *in, size_t size, uint64_t seed) {
    const uint64_t multiplier = 0x9FB21C651E98DF25u;
    seed ^= (uint64_t)__builtin_bswap32((uint32_t)seed) << 32;
    uint64_t both = load_u32(in + size - 4) | (uint64_t)load_u32(in) << 32;
    uint64_t x = ((xxh3_secret_u64(8) ^ xxh3_secret_u64(16)) - seed) ^ both;
    x ^= xxh3_rotate_left(x, 49) ^ xxh3_rotate_left(x, 24);
    x *= multiplier;
    x ^= (x >> 35) + size;
    x *= multiplier;
    return x ^ x >> 28;
}

/* Hash an input of fewer than 4 or more than 16 bytes. */
uint64_t xxh3_64_other(const void *data, size_t size, uint64_t seed);
VEL_INLINE uint64_t xxh3_64(const void *data, size_t size, uint64_t seed) {
    if (size - 9 < 8) return xxh3_9_to_16(data, size, seed);
    if (size - 4 < 5) return xxh3_4_to_8(data, size, seed);
    return xxh3_64_other(data, size, seed);
}

#endif
