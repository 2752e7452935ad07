/* decimal.h: decimal numbers: their encoding, exact comparison and arithmetic.
 *
 * A decimal is coefficient * 10^exponent. It keeps its scale, so 1.0 and 1.00 are equal but have
 * different encodings. Arithmetic gives the digits and the scale that Python's decimal gives, or
 * returns false, and the caller then leaves the operation to Python.
 *
 * Thread-safe: no state. The functions are safe on any result of decimal_read, valid or not.
 */
#ifndef VEL_DECIMAL_H
#define VEL_DECIMAL_H

#include "value/value.h"

#define DECIMAL_DIGITS_MAX 34
#define DECIMAL_LIMIT ((__int128)100000000000000000 * 100000000000000000)  /* 10^34 */
#define DECIMAL_SIZE_MAX 18u  /* bytes of an encoding */

typedef struct {
    __int128 coefficient;
    int exponent;
} vel_decimal;

/* Whether a document can hold the decimal. */
VEL_INLINE bool decimal_valid(vel_decimal d) {
    return d.coefficient > -DECIMAL_LIMIT && d.coefficient < DECIMAL_LIMIT &&
           d.exponent >= INT8_MIN && d.exponent <= INT8_MAX;
}
VEL_INLINE bool decimal_is_wide(vel_decimal d) { return d.coefficient != (int64_t)d.coefficient; }
VEL_INLINE unsigned __int128 decimal_magnitude(vel_decimal d) {
    return d.coefficient < 0 ? -(unsigned __int128)d.coefficient : (unsigned __int128)d.coefficient;
}

/* Requires: p is at the tag of a decimal that value_skip has accepted. */
VEL_INLINE vel_decimal decimal_read(const uint8_t *p) {
    if (*p == TAG_DECIMAL64) return (vel_decimal){load_i64(p + 2), (int8_t)p[1]};
    unsigned __int128 high = load_u64(p + 10);
    return (vel_decimal){(__int128)(high << 64 | load_u64(p + 2)), (int8_t)p[1]};
}
/* Write a decimal with its tag. Returns the byte after it, or NULL unless decimal_valid. */
uint8_t *decimal_write(uint8_t *p, vel_decimal d);

/* Compare exactly: -1, 0 or 1. NaN comes before all numbers. */
int decimal_order(vel_decimal a, vel_decimal b);
int decimal_order_float(vel_decimal a, double b);

/* Round towards zero. Returns false if the result is not an int64. */
bool decimal_truncate(vel_decimal d, int64_t *out);
/* Whether the decimal equals an int64, which *out gets. */
bool decimal_to_int(vel_decimal d, int64_t *out);
/* Whether the decimal equals a double. *out gets the greatest double that is not above it. */
bool decimal_to_float(vel_decimal d, double *out);

/* Add exactly. Returns false if the result does not fit in 128 bits. It need not be valid. */
bool decimal_add(vel_decimal a, vel_decimal b, vel_decimal *out);

/* An exact intermediate result of up to 56 digits. Its coefficient is high * 10^18 + low. */
typedef struct {
    __int128 high;
    int64_t low;  /* of at most 18 digits, with either sign */
    int exponent;
    bool overflowed;
} long_decimal;

long_decimal long_decimal_of(vel_decimal d);
void long_decimal_add(long_decimal *sum, vel_decimal d);

/* These round half to even at DECIMAL_DIGITS_MAX digits. The exponent of the result may be out of
 * range. They return false for an overflow, a zero or wide divisor, or two wide factors. */
bool long_decimal_divide(long_decimal a, vel_decimal b, vel_decimal *out);
bool decimal_multiply(vel_decimal a, vel_decimal b, vel_decimal *out);
VEL_INLINE bool long_decimal_round(long_decimal a, vel_decimal *out) {
    return long_decimal_divide(a, (vel_decimal){1, 0}, out);
}

#endif
