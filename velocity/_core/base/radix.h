/* radix.h: radix sort of integers and byte strings.
 *
 * Thread-safe: the functions only touch their arguments.
 */
#ifndef VEL_RADIX_H
#define VEL_RADIX_H

#include "base/base.h"

typedef struct { uint64_t key, value; } radix_item;

/* Stable sort by key. `spare` is scratch space for `count` items. The time is proportional to the
 * number of key bytes needed to distinguish the keys. */
void radix_sort(radix_item *items, radix_item *spare, size_t count);
/* radix_sort, keeping only the first item of each key. Returns the number of items kept. */
size_t radix_sort_unique(radix_item *items, radix_item *spare, size_t count);

/* The string at an offset. If `strings` is NULL, offsets are absolute addresses. */
VEL_INLINE const uint8_t *radix_string(const uint8_t *strings, uint64_t offset) {
    return (const uint8_t *)((uintptr_t)strings + offset);
}
/* Sort strings in memcmp order; a prefix sorts before longer strings. An item's value is the offset
 * of a string in `strings`: a u32 size, then the bytes. Requires: all strings, padded with zeros,
 * have the same first `depth` bytes. Keys need not be set, and are overwritten. */
void radix_sort_strings(const uint8_t *strings, radix_item *items, radix_item *spare, size_t count,
                        size_t depth);

#endif
