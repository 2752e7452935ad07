/* decimal_key.h: the order keys of decimals, which sort among those of ints and floats.
 *
 * A decimal that equals an int64 or a double has that number's key. Keys of adjacent doubles leave
 * no gap, so any other decimal extends the key of its *anchor*, the nearest such number below:
 *
 *   key of the anchor, KEY_MARKER_SIZE bytes of FF, tail
 *   tail := the power of ten of the first digit + 128, in 2 bytes; each pair of digits + 1, without
 *           trailing zeros; 00. All inverted if the decimal is negative
 *
 * The marker sorts after everything else that can follow the anchor's key: another key, the end of
 * a container, or the hash of an index entry. An inverted marker would not. So a descending key is
 * the inverted key of the nearest number above, the same marker, and the inverted tail.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_DECIMAL_KEY_H
#define VEL_DECIMAL_KEY_H

#include "value/decimal.h"

#define KEY_MARKER_SIZE 9u
#define KEY_EXTENSION_MIN (KEY_MARKER_SIZE + 4)  /* bytes of the marker and the tail */
#define KEY_EXTENSION_MAX (KEY_MARKER_SIZE + 3 + DECIMAL_DIGITS_MAX / 2)

typedef struct {
    bool is_int;
    bool exact;  /* it equals the decimal, whose key has no extension */
    int64_t integer;
    double real;
} key_anchor;

key_anchor decimal_key_anchor(vel_decimal d, bool descending);
/* Write the marker and the tail. Returns the byte after them. Requires: decimal_valid. */
uint8_t *decimal_key_extend(uint8_t *to, vel_decimal d, bool descending);

/* Whether the bytes after the key of a number are a marker and a tail. `marker` is FF, or 00 inside
 * an inverted container. The hash of an index entry is too short to be mistaken for them. */
VEL_INLINE bool decimal_key_is_extended(const uint8_t *p, const uint8_t *end, uint8_t marker) {
    return end - p >= KEY_EXTENSION_MIN && *p == marker;
}
/* Read a marker and a tail. `inverted`: the key is descending, or in a container that is. Returns
 * the byte after them, or NULL if they are malformed. Requires: decimal_key_is_extended. */
const uint8_t *decimal_key_read(const uint8_t *p, const uint8_t *end, bool inverted,
                                vel_decimal *out);

#endif
