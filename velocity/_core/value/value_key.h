/* value_key.h: encodes values as keys whose memcmp order is the value order. Indexes, sorts and
 * groups use these keys.
 *
 * The order is that of value_order.h, with missing equal to null. Two values have the same key
 * exactly when value_equal is true. Keys can be concatenated: none is a prefix of another, except
 * that a decimal's may extend another number's (decimal_key.h).
 *
 *   null, missing   10
 *   NaN             18
 *   number          x = 2 * floor(v) + (1 when v has a fraction), an integer of 65 bits;
 *                   x >= 0: 28+n, x in n bytes; x < 0: 29-n, ~(-1-x) in n bytes (n: 1..8, fewest);
 *                   then, with a fraction, the double in 8 bytes, ordered (below)
 *                   outside of the range of 64-bit ints: 20 (below), 31 (above), the double in 8
 *                   bytes, ordered
 *   string          40, its UTF-8 bytes escaped, 00
 *   object          50, for each field, in the order of their names' bytes: 01, name escaped, 00,
 *                   key of the value; 00
 *   list            58, keys of the elements, 00
 *   bytes           60, bytes escaped, 00
 *   false, true     68, 69
 *   time            70, microseconds since 1970 UTC, 8 bytes, the sign bit inverted
 *   naive time, date   78, microseconds since 1970, as for 70
 *
 * All big-endian. Escaped: 00 becomes 01 01, 01 becomes 01 02. Ordered double: its bits, inverted
 * when it is negative, else with the sign bit set. A key begins with 10..78, and with 87..EF when
 * all its bytes are inverted (descending): never with 00 or FF.
 *
 * Sorted runs (SSTables, runs/run.h) store these keys on disk. A format change requires a new
 * KEY_FORMAT, which causes indexes to be rebuilt. Thread-safe: no state.
 */
#ifndef VEL_VALUE_KEY_H
#define VEL_VALUE_KEY_H

#include "value/decimal_key.h"
#include "value/names.h"

#define KEY_FORMAT 1

enum {
    KEY_EMPTY_LIST = 0x08,  /* only in sorts, where it comes before null as in MongoDB */
    KEY_NULL = 0x10, KEY_NAN = 0x18, KEY_NUMBER_BELOW = 0x20, KEY_NUMBER_NEGATIVE = 0x29,
    KEY_NUMBER = 0x28, KEY_NUMBER_ABOVE = 0x31, KEY_STRING = 0x40, KEY_OBJECT = 0x50,
    KEY_LIST = 0x58, KEY_BYTES = 0x60, KEY_FALSE = 0x68, KEY_TRUE = 0x69, KEY_TIME = 0x70,
    KEY_NAIVE = 0x78
};

/* Append the key of one value to *out. `value` must have been accepted by value_skip, or be NULL
 * for a missing value. `names` is the dictionary of the value's body. Returns VEL_OK,
 * VEL_E_TOO_LARGE if out->size would exceed `limit`, VEL_E_CORRUPT or VEL_E_NOMEM. On failure
 * out->size is unchanged. */
vel_status value_key(const uint8_t *value, const uint8_t *end, const vel_names *names,
                     size_t limit, vel_buffer *out);
/* Like value_key, for values that are not encoded. */
vel_status value_key_int(int64_t value, size_t limit, vel_buffer *out);
vel_status value_key_float(double value, size_t limit, vel_buffer *out);
/* For a string or bytes. type: KEY_STRING or KEY_BYTES. */
vel_status value_key_text(uint8_t type, const uint8_t *text, size_t size, size_t limit,
                          vel_buffer *out);

/* The size of the key at the start of some bytes, ascending or descending. It is at most `size`,
 * also if the key is malformed. */
size_t value_key_size(const uint8_t *key, size_t size);

VEL_INLINE void key_bytes_invert(uint8_t *key, size_t size) {
    for (size_t i = 0; i < size; i++) key[i] = (uint8_t)~key[i];
}
/* Replace the ascending keys from offset `start` on with descending ones, whose size may differ.
 * Returns as value_key does. After a failure those keys are invalid. */
vel_status value_keys_descend(vel_buffer *keys, size_t start, size_t limit);
/* value_keys_descend for a single key. Only that of a decimal is more than inverted. */
VEL_INLINE vel_status value_key_descend(vel_buffer *keys, size_t start, size_t limit) {
    size_t size = keys->size - start;
    if (vel_unlikely(size > KEY_EXTENSION_MIN && keys->data[start] <= KEY_NUMBER_ABOVE))
        return value_keys_descend(keys, start, limit);
    key_bytes_invert(keys->data + start, size);
    return VEL_OK;
}

#endif
