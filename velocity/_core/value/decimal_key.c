/* decimal_key.c: see decimal_key.h. */
#include "value/decimal_key.h"

#include <math.h>

#include "value/decimal_text.h"

#define POWER_BIAS 128

key_anchor decimal_key_anchor(vel_decimal d, bool descending) {
    key_anchor a = {0};
    if ((a.exact = decimal_to_float(d, &a.real))) return a;
    if (descending) a.real = nextafter(a.real, HUGE_VAL);
    /* From 2^53 on, ints are denser than doubles. */
    if (fabs(a.real) < 0x1p53 || !decimal_truncate(d, &a.integer)) return a;
    int side = decimal_order(d, (vel_decimal){a.integer, 0});
    a.exact = !side;
    a.is_int = !ckd_add(&a.integer, a.integer, descending ? side > 0 : -(side < 0));
    return a;
}

uint8_t *decimal_key_extend(uint8_t *to, vel_decimal d, bool descending) {
    char digits[DECIMAL_TEXT_MAX], *end = decimal_digits(digits, d);
    uint8_t flip = (d.coefficient < 0) != descending ? 0xFF : 0;
    int power = d.exponent + (int)(end - digits) - 1 + POWER_BIAS;
    memset(to, 0xFF, KEY_MARKER_SIZE);
    to += KEY_MARKER_SIZE;
    *to++ = (uint8_t)(power >> 8) ^ flip;
    *to++ = (uint8_t)power ^ flip;
    *end = '0';  /* completes the last pair */
    while (end > digits && end[-1] == '0') end--;
    for (const char *p = digits; p < end; p += 2)
        *to++ = (uint8_t)((p[0] - '0') * 10 + (p[1] - '0') + 1) ^ flip;
    *to++ = flip;
    return to;
}

const uint8_t *decimal_key_read(const uint8_t *p, const uint8_t *end, bool inverted,
                                vel_decimal *out) {
    p += KEY_MARKER_SIZE;
    uint8_t flip = *p & 0x80 ? 0xFF : 0;
    vel_decimal d = {0, ((p[0] ^ flip) << 8 | (p[1] ^ flip)) - POWER_BIAS + 1};
    for (p += 2; p < end && *p != flip && d.coefficient < DECIMAL_LIMIT; p++) {
        d.coefficient = d.coefficient * 100 + (*p ^ flip) - 1;
        d.exponent -= 2;
    }
    if (d.coefficient % 10 == 0) d = (vel_decimal){d.coefficient / 10, d.exponent + 1};
    for (; d.exponent > INT8_MAX && d.coefficient < DECIMAL_LIMIT; d.exponent--)
        d.coefficient *= 10;
    *out = (vel_decimal){(flip != 0) != inverted ? -d.coefficient : d.coefficient, d.exponent};
    return p < end && *p == flip && decimal_valid(d) ? p + 1 : NULL;
}
