/* decimal_text.c: see decimal_text.h. */
#include "value/decimal_text.h"

#include <math.h>
#include <stdio.h>

typedef struct { const uint8_t *at, *end; } cursor;

static bool accept(cursor *c, uint8_t character) {
    bool found = c->at < c->end && *c->at == character;
    c->at += found;
    return found;
}

static int read_sign(cursor *c) { return !accept(c, '+') && accept(c, '-') ? -1 : 1; }

/* Append digits to *number, which stops growing at DECIMAL_LIMIT. Returns how many were read. */
static int64_t read_digits(cursor *c, __int128 *number) {
    const uint8_t *start = c->at;
    for (; c->at < c->end && *c->at >= '0' && *c->at <= '9'; c->at++)
        if (*number < DECIMAL_LIMIT) *number = *number * 10 + (*c->at - '0');
    return c->at - start;
}

bool decimal_parse(const uint8_t *text, size_t size, vel_decimal *out) {
    cursor c = {text, text + size};
    __int128 digits = 0, exponent = 0;
    int sign = read_sign(&c);
    int64_t integral = read_digits(&c, &digits);
    int64_t places = accept(&c, '.') ? read_digits(&c, &digits) : 0;
    if (accept(&c, 'E') || accept(&c, 'e')) {
        int exponent_sign = read_sign(&c);
        if (!read_digits(&c, &exponent)) return false;
        exponent *= exponent_sign;
    }
    exponent -= places;
    *out = (vel_decimal){sign * digits, (int)exponent};
    return (integral || places) && c.at == c.end && out->exponent == exponent &&
           decimal_valid(*out);
}

char *decimal_digits(char *to, vel_decimal d) {
    char reversed[DECIMAL_TEXT_MAX], *p = reversed;
    unsigned __int128 left = decimal_magnitude(d);
    for (; left > UINT64_MAX; left /= 10) *p++ = (char)('0' + left % 10);
    uint64_t narrow = (uint64_t)left;  /* divides much faster */
    do *p++ = (char)('0' + narrow % 10);
    while (narrow /= 10);
    while (p > reversed) *to++ = *--p;
    return to;
}

char *decimal_format(char *to, vel_decimal d) {
    if (d.coefficient < 0) *to++ = '-';
    to = decimal_digits(to, d);
    *to++ = 'E';
    if (d.exponent < 0) *to++ = '-';
    return decimal_digits(to, (vel_decimal){d.exponent, 0});
}

/* --- floats ----------------------------------------------------------------------------------- */

/* Requires: `real` is finite and not negative. The locale's decimal point is skipped. */
static vel_decimal rounded(double real, int digits) {
    char text[DECIMAL_TEXT_MAX], *p = text;
    int64_t coefficient = 0;
    snprintf(text, sizeof text, "%.*e", digits - 1, real);
    for (; *p != 'e'; p++)
        if (*p >= '0' && *p <= '9') coefficient = coefficient * 10 + (*p - '0');
    return (vel_decimal){coefficient, (int)strtol(p + 1, NULL, 10) - (digits - 1)};
}

static bool reads_as(vel_decimal d, double real) {
    char text[DECIMAL_TEXT_MAX];
    *decimal_format(text, d) = 0;
    return strtod(text, NULL) == real;
}

/* The fewest digits that read as the float, possibly followed by zeros. */
static vel_decimal shortest(double real) {
    /* No two numbers of at most 15 digits read as the same float. */
    for (int places = 0, scale = 1; places < 9 && real * scale < 1e15; places++, scale *= 10) {
        int64_t coefficient = (int64_t)(real * scale + 0.5);
        if ((double)coefficient / scale == real) return (vel_decimal){coefficient, -places};
    }
    for (int digits = 15; digits < 17; digits++) {
        vel_decimal d = rounded(real, digits);
        if (reads_as(d, real)) return d;
        d.coefficient++;  /* a power of two has a wider gap above than below */
        if (reads_as(d, real)) return d;
    }
    return rounded(real, 17);
}

bool decimal_from_float(double real, vel_decimal *out) {
    if (!isfinite(real)) return false;
    vel_decimal d = shortest(fabs(real));
    for (; d.coefficient && d.coefficient % 10 == 0; d.exponent++) d.coefficient /= 10;
    /* Below 1e16, repr shows at least one decimal place. */
    for (; fabs(real) < 1e16 && d.exponent >= 0; d.exponent--) d.coefficient *= 10;
    *out = (vel_decimal){real < 0 ? -d.coefficient : d.coefficient, d.exponent};
    return decimal_valid(*out);
}
