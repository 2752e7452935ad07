/* decimal_text.h: converts decimals from and to their digits.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_DECIMAL_TEXT_H
#define VEL_DECIMAL_TEXT_H

#include "value/decimal.h"

#define DECIMAL_TEXT_MAX 48u  /* characters of any 128-bit coefficient, with sign and exponent */

/* Parse an entire string such as 19.90, -.5 or 1E+3. Returns false unless it is a valid decimal. */
bool decimal_parse(const uint8_t *text, size_t size, vel_decimal *out);
/* Write the digits of the coefficient, without a sign. Returns the character after them. */
char *decimal_digits(char *to, vel_decimal d);
/* Write a decimal in the form -1990E-2, without a NUL. Returns the character after it. */
char *decimal_format(char *to, vel_decimal d);
/* The decimal that Python's repr shows for a float. Returns false unless it is valid. */
bool decimal_from_float(double real, vel_decimal *out);

#endif
