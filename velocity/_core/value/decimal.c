/* decimal.c: see decimal.h. */
#include "value/decimal.h"

#include <math.h>

#define POWER_MAX 18  /* of ten, in an int64. These powers are also exact doubles */

static const int64_t powers[POWER_MAX + 1] = {
    1, 10, 100, 1000, 10000, 100000, 1000000, 10000000, 100000000, 1000000000, 10000000000,
    100000000000, 1000000000000, 10000000000000, 100000000000000, 1000000000000000,
    10000000000000000, 100000000000000000, 1000000000000000000};

/* The next factor of 10^*exponent, which is reduced by it. */
static int64_t next_power(int *exponent) {
    int step = *exponent < POWER_MAX ? *exponent : POWER_MAX;
    *exponent -= step;
    return powers[step];
}

/* Lower the exponent to at most `exponent`. Returns false, with *d unchanged, on overflow. */
VEL_INLINE bool rescale(vel_decimal *d, int exponent) {
    if (vel_likely(d->exponent <= exponent)) return true;
    __int128 scaled = d->coefficient;
    for (int left = d->exponent - exponent; left;)
        if (__builtin_mul_overflow(scaled, (__int128)next_power(&left), &scaled)) return false;
    *d = (vel_decimal){scaled, exponent};
    return true;
}

static int sign_of(vel_decimal d) { return (d.coefficient > 0) - (d.coefficient < 0); }

uint8_t *decimal_write(uint8_t *p, vel_decimal d) {
    if (!decimal_valid(d)) return NULL;
    p[0] = decimal_is_wide(d) ? TAG_DECIMAL128 : TAG_DECIMAL64;
    p[1] = (uint8_t)d.exponent;
    store_u64(p + 2, (uint64_t)d.coefficient);
    if (decimal_is_wide(d)) store_i64(p + 10, (int64_t)(d.coefficient >> 64));
    return p + value_sizes[*p];
}

int decimal_order(vel_decimal a, vel_decimal b) {
    if (!rescale(&a, b.exponent)) return sign_of(a);
    if (!rescale(&b, a.exponent)) return -sign_of(b);
    return (a.coefficient > b.coefficient) - (a.coefficient < b.coefficient);
}

/* --- ints and floats -------------------------------------------------------------------------- */

bool decimal_truncate(vel_decimal d, int64_t *out) {
    if (!rescale(&d, 0)) return false;
    for (int left = -d.exponent; left;) d.coefficient /= next_power(&left);
    *out = (int64_t)d.coefficient;
    return !decimal_is_wide(d);
}

bool decimal_to_int(vel_decimal d, int64_t *out) {
    return decimal_truncate(d, out) && !decimal_order(d, (vel_decimal){*out, 0});
}

#define APPROXIMATE_ERROR 0x1p-48  /* relative; above that of nine roundings */

static double approximate(vel_decimal d) {
    double x = decimal_is_wide(d) ? (double)d.coefficient : (double)(int64_t)d.coefficient;
    for (int left = abs(d.exponent); left;) {
        double power = (double)next_power(&left);
        x = d.exponent < 0 ? x / power : x * power;
    }
    return x;
}

/* An unsigned integer, least significant word first. It holds 2^128 * 10^128. */
typedef struct { uint64_t words[9]; int count; } wide;

static void wide_multiply(wide *w, uint64_t factor) {
    unsigned __int128 carry = 0;
    for (int i = 0; i < w->count; i++, carry >>= 64)
        w->words[i] = (uint64_t)(carry += (unsigned __int128)w->words[i] * factor);
    if (carry) w->words[w->count++] = (uint64_t)carry;
}

/* Compare magnitudes as integers. Requires: they are nearly equal, which bounds the products. */
static int magnitudes_order(vel_decimal a, double b) {
    int twos;
    unsigned __int128 digits = decimal_magnitude(a);
    wide x = {{(uint64_t)digits, (uint64_t)(digits >> 64)}, 2};
    wide y = {{(uint64_t)(frexp(fabs(b), &twos) * 0x1p53)}, 1};
    twos -= 53;
    for (int left = abs(a.exponent); left;)
        wide_multiply(a.exponent > 0 ? &x : &y, (uint64_t)next_power(&left));
    for (int left = abs(twos); left > 0; left -= 63)
        wide_multiply(twos > 0 ? &y : &x, (uint64_t)1 << (left < 63 ? left : 63));
    for (int i = x.count > y.count ? x.count : y.count; i--;)
        if (x.words[i] != y.words[i]) return x.words[i] < y.words[i] ? -1 : 1;
    return 0;
}

int decimal_order_float(vel_decimal a, double b) {
    if (b != b) return 1;
    double near = approximate(a);
    if (fabs(near - b) >= fabs(near) * APPROXIMATE_ERROR) return (near > b) - (near < b);
    return sign_of(a) * magnitudes_order(a, b);
}

bool decimal_to_float(vel_decimal d, double *out) {
    double x = approximate(d), previous = x;
    int side = decimal_order_float(d, x), order = side;
    while (order && order == side) {  /* at most one step for each rounding, and one more */
        previous = x;
        x = nextafter(x, side * HUGE_VAL);
        order = decimal_order_float(d, x);
    }
    *out = order < 0 ? previous : x;
    return !order;
}

/* --- arithmetic ------------------------------------------------------------------------------- */

bool decimal_add(vel_decimal a, vel_decimal b, vel_decimal *out) {
    if (!rescale(&a, b.exponent) || !rescale(&b, a.exponent)) return false;
    out->exponent = a.exponent;
    return !__builtin_add_overflow(a.coefficient, b.coefficient, &out->coefficient);
}

bool decimal_multiply(vel_decimal a, vel_decimal b, vel_decimal *out) {
    out->exponent = a.exponent + b.exponent;
    return !__builtin_mul_overflow(a.coefficient, b.coefficient, &out->coefficient);
}

vel_decimal decimal_mean(vel_decimal sum, uint64_t count) {
    if (!decimal_valid(sum)) return sum;
    __int128 rest = (__int128)decimal_magnitude(sum), digits = rest / count;
    for (rest %= count; rest && digits < DECIMAL_LIMIT / 10; sum.exponent--) {
        digits = digits * 10 + rest * 10 / count;
        rest = rest * 10 % count;
    }
    digits += 2 * rest + (digits & 1) > count;
    return (vel_decimal){sign_of(sum) * digits, sum.exponent};
}
