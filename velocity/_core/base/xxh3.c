/* xxh3.c: see xxh3.h. Names follow the specification's. */
#include "base/xxh3.h"

#if defined(__SSE2__)
#include <immintrin.h>
#elif defined(__ARM_NEON)
#include <arm_neon.h>
#endif

#define PRIME32_1 0x9E3779B1u
#define PRIME32_2 0x85EBCA77u
#define PRIME32_3 0xC2B2AE3Du
#define PRIME64_1 0x9E3779B185EBCA87u
#define PRIME64_2 0xC2B2AE3D27D4EB4Fu
#define PRIME64_3 0x165667B19E3779F9u
#define PRIME64_4 0x85EBCA77C2B2AE63u
#define PRIME64_5 0x27D4EB2F165667C5u

#define SECRET xxh3_secret
#define SECRET_SIZE XXH3_SECRET_SIZE
#define STRIPE_SIZE 64
#define BLOCK_STRIPES ((SECRET_SIZE - STRIPE_SIZE) / 8)
#define BLOCK_SIZE (STRIPE_SIZE * BLOCK_STRIPES)

const uint8_t xxh3_secret[XXH3_SECRET_SIZE] __attribute__((aligned(64))) = {
    0xb8, 0xfe, 0x6c, 0x39, 0x23, 0xa4, 0x4b, 0xbe, 0x7c, 0x01, 0x81, 0x2c, 0xf7, 0x21, 0xad, 0x1c,
    0xde, 0xd4, 0x6d, 0xe9, 0x83, 0x90, 0x97, 0xdb, 0x72, 0x40, 0xa4, 0xa4, 0xb7, 0xb3, 0x67, 0x1f,
    0xcb, 0x79, 0xe6, 0x4e, 0xcc, 0xc0, 0xe5, 0x78, 0x82, 0x5a, 0xd0, 0x7d, 0xcc, 0xff, 0x72, 0x21,
    0xb8, 0x08, 0x46, 0x74, 0xf7, 0x43, 0x24, 0x8e, 0xe0, 0x35, 0x90, 0xe6, 0x81, 0x3a, 0x26, 0x4c,
    0x3c, 0x28, 0x52, 0xbb, 0x91, 0xc3, 0x00, 0xcb, 0x88, 0xd0, 0x65, 0x8b, 0x1b, 0x53, 0x2e, 0xa3,
    0x71, 0x64, 0x48, 0x97, 0xa2, 0x0d, 0xf9, 0x4e, 0x38, 0x19, 0xef, 0x46, 0xa9, 0xde, 0xac, 0xd8,
    0xa8, 0xfa, 0x76, 0x3f, 0xe3, 0x9c, 0x34, 0x3f, 0xf9, 0xdc, 0xbb, 0xc7, 0xc7, 0x0b, 0x4f, 0x1d,
    0x8a, 0x51, 0xe0, 0x4b, 0xcd, 0xb4, 0x59, 0x31, 0xc8, 0x9f, 0x7e, 0xc9, 0xd9, 0x78, 0x73, 0x64,
    0xea, 0xc5, 0xac, 0x83, 0x34, 0xd3, 0xeb, 0xc3, 0xc5, 0x81, 0xa0, 0xff, 0xfa, 0x13, 0x63, 0xeb,
    0x17, 0x0d, 0xdd, 0x51, 0xb7, 0xf0, 0xda, 0x49, 0xd3, 0x16, 0x55, 0x26, 0x29, 0xd4, 0x68, 0x9e,
    0x2b, 0x16, 0xbe, 0x58, 0x7d, 0x47, 0xa1, 0xfc, 0x8f, 0xf8, 0xb8, 0xd1, 0x7a, 0xd0, 0x31, 0xce,
    0x45, 0xcb, 0x3a, 0x8f, 0x95, 0x16, 0x04, 0x28, 0xaf, 0xd7, 0xfb, 0xca, 0xbb, 0x4b, 0x40, 0x7e,
};

VEL_INLINE uint64_t avalanche_xxh64(uint64_t x) {
    x ^= x >> 33;
    x *= PRIME64_2;
    x ^= x >> 29;
    x *= PRIME64_3;
    return x ^ x >> 32;
}

static uint64_t hash_0_to_3(const uint8_t *in, size_t size, uint64_t seed) {
    if (size) {
        uint32_t all = in[size - 1] | (uint32_t)size << 8 | (uint32_t)in[0] << 16 |
                       (uint32_t)in[size >> 1] << 24;
        return avalanche_xxh64(((uint64_t)(load_u32(SECRET) ^ load_u32(SECRET + 4)) + seed) ^ all);
    }
    return avalanche_xxh64(seed ^ load_u64(SECRET + 56) ^ load_u64(SECRET + 64));
}

VEL_INLINE uint64_t mix_step(const uint8_t *in, size_t secret, uint64_t seed) {
    return xxh3_multiply_fold(load_u64(in) ^ (load_u64(SECRET + secret) + seed),
                              load_u64(in + 8) ^ (load_u64(SECRET + secret + 8) - seed));
}

VEL_INLINE uint64_t hash_17_to_128(const uint8_t *in, size_t size, uint64_t seed) {
    uint64_t acc = size * PRIME64_1;
    for (size_t i = ((size - 1) >> 5) + 1; i-- > 0;) {
        acc += mix_step(in + i * 16, i * 32, seed);
        acc += mix_step(in + size - i * 16 - 16, i * 32 + 16, seed);
    }
    return xxh3_avalanche(acc);
}

/* Not inlined, like hash_long: the paths for short inputs would have to save more registers. */
static __attribute__((noinline)) uint64_t hash_129_to_240(const uint8_t *in, size_t size,
                                                          uint64_t seed) {
    uint64_t acc = size * PRIME64_1;
    for (size_t i = 0; i < 8; i++) acc += mix_step(in + i * 16, i * 16, seed);
    acc = xxh3_avalanche(acc);
    for (size_t i = 8; i < size >> 4; i++) acc += mix_step(in + i * 16, (i - 8) * 16 + 3, seed);
    acc += mix_step(in + size - 16, 119, seed);
    return xxh3_avalanche(acc);
}

/* Two of the eight accumulators, as a gcc/clang vector. */
typedef uint64_t lanes __attribute__((vector_size(16)));

VEL_INLINE lanes lanes_load(const uint8_t *at) {
    lanes x;
    memcpy(&x, at, sizeof x);
    return x;
}

/* Multiply the two halves of each lane. gcc does not select this instruction by itself, and without
 * it the hash takes twice as long. */
VEL_INLINE lanes lanes_multiply_halves(lanes x) {
#if defined(__SSE2__)
    return (lanes)_mm_mul_epu32((__m128i)x, (__m128i)(x >> 32));
#elif defined(__ARM_NEON)
    return (lanes)vmull_u32(vmovn_u64((uint64x2_t)x), vshrn_n_u64((uint64x2_t)x, 32));
#else
    return (x & UINT32_MAX) * (x >> 32);
#endif
}

VEL_INLINE void accumulate(lanes acc[4], const uint8_t *stripe, const uint8_t *secret) {
    for (int i = 0; i < 4; i++) {
        lanes data = lanes_load(stripe + 16 * i), swapped = {data[1], data[0]};
        acc[i] += swapped + lanes_multiply_halves(data ^ lanes_load(secret + 16 * i));
    }
}

static inline void accumulate_stripes(lanes acc[4], const uint8_t *in, size_t stripes,
                                      const uint8_t *secret) {
    for (size_t n = 0; n < stripes; n++) accumulate(acc, in + n * STRIPE_SIZE, secret + n * 8);
}

typedef void (*accumulator)(lanes acc[4], const uint8_t *in, size_t stripes, const uint8_t *secret);

VEL_INLINE uint64_t hash_stripes(const uint8_t *in, size_t size, uint64_t seed, accumulator add) {
    uint8_t secret[SECRET_SIZE] __attribute__((aligned(64)));
    for (size_t i = 0; i < SECRET_SIZE; i += 16) {
        lanes seeded = lanes_load(SECRET + i) + (lanes){seed, -seed};
        memcpy(secret + i, &seeded, sizeof seeded);
    }
    lanes acc[4] = {{PRIME32_3, PRIME64_1}, {PRIME64_2, PRIME64_3},
                    {PRIME64_4, PRIME32_2}, {PRIME64_5, PRIME32_1}};
    const uint8_t *p = in, *end = in + size;
    /* The last block, even a full one, is left to the last round. */
    for (; (size_t)(end - p) > BLOCK_SIZE; p += BLOCK_SIZE) {
        add(acc, p, BLOCK_STRIPES, secret);
        for (int i = 0; i < 4; i++) {
            acc[i] ^= acc[i] >> 47 ^ lanes_load(secret + SECRET_SIZE - STRIPE_SIZE + 16 * i);
            acc[i] *= PRIME32_1;
        }
    }
    add(acc, p, (size_t)(end - p - 1) / STRIPE_SIZE, secret);
    accumulate(acc, end - STRIPE_SIZE, secret + SECRET_SIZE - 71);

    uint64_t result = size * PRIME64_1;
    for (int i = 0; i < 4; i++) {
        result += xxh3_multiply_fold(acc[i][0] ^ load_u64(secret + 11 + 16 * i),
                                     acc[i][1] ^ load_u64(secret + 19 + 16 * i));
    }
    return xxh3_avalanche(result);
}

/* With clang, __builtin_cpu_supports needs a runtime library that not every toolchain links. */
#if defined(__x86_64__) && !defined(__clang__)
#define AVX2 __attribute__((target("avx2")))
#define AVX2_SIZE_MIN 512u  /* bytes; shorter inputs gain little */

typedef uint64_t wide_lanes __attribute__((vector_size(32), aligned(1), may_alias));

VEL_INLINE AVX2 wide_lanes half_stripe(const uint8_t *in, const uint8_t *secret) {
    wide_lanes data = *(const wide_lanes *)in, x = data ^ *(const wide_lanes *)secret;
    wide_lanes swapped = {data[1], data[0], data[3], data[2]};
    return swapped + (wide_lanes)_mm256_mul_epu32((__m256i)x, (__m256i)(x >> 32));
}

static inline AVX2 void accumulate_stripes_avx2(lanes acc[4], const uint8_t *in, size_t stripes,
                                                const uint8_t *secret) {
    wide_lanes low = {0}, high = {0};
    for (size_t n = 0; n < stripes; n++) {
        low += half_stripe(in + n * STRIPE_SIZE, secret + n * 8);
        high += half_stripe(in + n * STRIPE_SIZE + 32, secret + n * 8 + 32);
    }
    acc[0] += (lanes){low[0], low[1]};
    acc[1] += (lanes){low[2], low[3]};
    acc[2] += (lanes){high[0], high[1]};
    acc[3] += (lanes){high[2], high[3]};
}

static AVX2 uint64_t hash_long_avx2(const uint8_t *in, size_t size, uint64_t seed) {
    return hash_stripes(in, size, seed, accumulate_stripes_avx2);
}
#endif

static __attribute__((noinline)) uint64_t hash_long(const uint8_t *in, size_t size, uint64_t seed) {
#ifdef AVX2
    if (size >= AVX2_SIZE_MIN && __builtin_cpu_supports("avx2"))
        return hash_long_avx2(in, size, seed);
#endif
    return hash_stripes(in, size, seed, accumulate_stripes);
}

uint64_t xxh3_64_other(const void *data, size_t size, uint64_t seed) {
    const uint8_t *in = data;
    if (size <= 3) return hash_0_to_3(in, size, seed);
    if (size <= 128) return hash_17_to_128(in, size, seed);
    if (size <= 240) return hash_129_to_240(in, size, seed);
    return hash_long(in, size, seed);
}
