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
        if (ckd_mul(&scaled, scaled, (__int128)next_power(&left))) return false;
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
    return !ckd_add(&out->coefficient, a.coefficient, b.coefficient);
}

#define LOW_LIMIT (powers[POWER_MAX])

long_decimal long_decimal_of(vel_decimal d) {
    bool is_short = d.coefficient > -LOW_LIMIT && d.coefficient < LOW_LIMIT;
    __int128 high = is_short ? 0 : d.coefficient / LOW_LIMIT;
    return (long_decimal){high, (int64_t)(d.coefficient - high * LOW_LIMIT), d.exponent, false};
}

/* Set the low part, and carry its excess. */
VEL_INLINE void set_low(long_decimal *a, __int128 low) {
    long_decimal parts = long_decimal_of((vel_decimal){low, 0});
    a->overflowed |= ckd_add(&a->high, a->high, parts.high);
    a->low = parts.low;
}

static void multiply_coefficient(long_decimal *a, int64_t factor) {
    a->overflowed |= ckd_mul(&a->high, a->high, (__int128)factor);
    set_low(a, (__int128)a->low * factor);
}

/* Returns the remainder. Requires: no part is negative. */
static uint64_t divide_coefficient(long_decimal *a, uint64_t divisor) {
    __int128 rest = a->high % divisor * LOW_LIMIT + a->low;
    a->high /= divisor;
    a->low = (int64_t)(rest / divisor);
    return (uint64_t)(rest % divisor);
}

/* Make both parts non-negative. Returns the previous sign. */
static int remove_sign(long_decimal *a) {
    int sign = (a->high ? a->high : a->low) < 0 ? -1 : 1;
    multiply_coefficient(a, sign);
    if (a->low < 0 && !a->overflowed) {
        a->high--;
        a->low += LOW_LIMIT;
    }
    return sign;
}

/* The digits that the coefficient has beyond DECIMAL_DIGITS_MAX, or minus those that it lacks: at
 * most POWER_MAX either way. Requires: no part is negative. */
static int excess_digits(const long_decimal *a) {
    int excess = -POWER_MAX;
    int64_t low_limit = powers[DECIMAL_DIGITS_MAX - POWER_MAX];
    for (; low_limit < LOW_LIMIT && (a->high || a->low >= low_limit); low_limit *= 10) excess++;
    for (__int128 limit = 1; a->high >= limit && excess < POWER_MAX; limit *= 10) excess++;
    return excess;
}

static __attribute__((noinline)) void add_with_carry(long_decimal *sum, vel_decimal d) {
    long_decimal term = long_decimal_of(d);
    if (sum->exponent != d.exponent) {
        long_decimal *coarser = sum->exponent > d.exponent ? sum : &term;
        int left = abs(sum->exponent - d.exponent);
        for (coarser->exponent -= left; left;) multiply_coefficient(coarser, next_power(&left));
    }
    sum->overflowed |= term.overflowed || ckd_add(&sum->high, sum->high, term.high);
    set_low(sum, sum->low + term.low);
}

void long_decimal_add(long_decimal *sum, vel_decimal d) {
    int64_t low;
    if (sum->exponent == d.exponent && !ckd_add(&low, d.coefficient, sum->low) &&
        low > -LOW_LIMIT && low < LOW_LIMIT)
        sum->low = low;
    else
        add_with_carry(sum, d);
}

/* Append up to `count` digits of rest / divisor. Returns the next remainder. Requires: rest > 0. */
static uint64_t append_digits(long_decimal *a, int count, uint64_t rest, uint64_t divisor) {
    __int128 scaled = (__int128)rest * powers[count];
    int64_t digits = (int64_t)(scaled / divisor);
    for (rest = (uint64_t)(scaled % divisor); !rest && digits % 10 == 0; count--) digits /= 10;
    multiply_coefficient(a, powers[count]);
    a->low += digits;
    a->exponent -= count;
    return rest;
}

bool long_decimal_divide(long_decimal a, vel_decimal b, vel_decimal *out) {
    int sign = remove_sign(&a) * sign_of(b);
    if (a.overflowed || !sign || decimal_is_wide(b)) return false;
    uint64_t divisor = (uint64_t)decimal_magnitude(b), rest = divide_coefficient(&a, divisor);
    bool sticky = false;  /* digits other than zero follow `rest` */
    int excess;
    while ((excess = excess_digits(&a)) < 0 && rest)
        rest = append_digits(&a, -excess, rest, divisor);
    for (; excess > 0; excess = excess_digits(&a)) {
        sticky |= rest != 0;
        divisor = (uint64_t)powers[excess];
        rest = divide_coefficient(&a, divisor);
        a.exponent += excess;
    }
    bool rounds_up = 2 * rest + (sticky || a.low & 1) > divisor;
    __int128 digits = a.high * LOW_LIMIT + a.low + rounds_up;
    bool carries = digits == DECIMAL_LIMIT;
    *out = (vel_decimal){sign * (carries ? digits / 10 : digits),
                         a.exponent - b.exponent + carries};
    return true;
}

bool decimal_multiply(vel_decimal a, vel_decimal b, vel_decimal *out) {
    if (decimal_is_wide(b)) return !decimal_is_wide(a) && decimal_multiply(b, a, out);
    out->exponent = a.exponent += b.exponent;
    if (!ckd_mul(&out->coefficient, a.coefficient, b.coefficient) && decimal_valid(*out))
        return true;
    long_decimal product = long_decimal_of(a);
    multiply_coefficient(&product, (int64_t)b.coefficient);
    return long_decimal_round(product, out);
}
