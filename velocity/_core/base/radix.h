/* radix.h: sorts numbers and byte strings by their bytes, without comparing all pairs.
 *
 * Thread-safe: the functions only touch their arguments.
 */
#ifndef VEL_RADIX_H
#define VEL_RADIX_H

#include "base/base.h"

typedef struct { uint64_t key, value; } radix_item;

/* Sort items by their keys. Items with equal keys keep their order. `spare` has room for as many
 * items. The time grows with the number of bytes that it takes to tell the keys apart. */
void radix_sort(radix_item *items, radix_item *spare, size_t count);

#define STRING_SLACK 8u  /* bytes that may be read behind the last string */

/* The string at a place. With `strings` NULL places are addresses. */
VEL_INLINE const uint8_t *radix_string(const uint8_t *strings, uint64_t place) {
    return (const uint8_t *)((uintptr_t)strings + place);
}
/* Sort strings as memcmp orders them; a prefix comes before longer strings. A value is the place of
 * a string in `strings`: a u32 size, then the bytes. The first `depth` bytes of all are equal, if
 * zeros are put behind the shorter ones. Keys need not be set, and are overwritten. */
void radix_sort_strings(const uint8_t *strings, radix_item *items, radix_item *spare, size_t count,
                        size_t depth);

#endif
