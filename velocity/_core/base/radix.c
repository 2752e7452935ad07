/* radix.c: see radix.h. */
#include "base/radix.h"

#define FEW 24u             /* up to so many items, insertion is quicker */
#define PREFETCH_DISTANCE 16u

static void insert_numbers(radix_item *items, size_t count) {
    for (size_t i = 1; i < count; i++) {
        radix_item item = items[i];
        size_t at = i;
        for (; at && items[at - 1].key > item.key; at--) items[at] = items[at - 1];
        items[at] = item;
    }
}

void radix_sort(radix_item *items, radix_item *spare, size_t count) {
    if (count <= FEW) {
        insert_numbers(items, count);
        return;
    }
    uint64_t differ = 0;
    for (size_t i = 1; i < count; i++) differ |= items[i].key ^ items[0].key;
    radix_item *from = items, *to = spare;
    for (int shift = 0; shift < 64; shift += 8) {
        if (!(differ >> shift & 0xFF)) continue;
        size_t starts[256] = {0}, sum = 0;
        for (size_t i = 0; i < count; i++) starts[from[i].key >> shift & 0xFF]++;
        for (size_t byte = 0; byte < 256; byte++) {
            size_t here = starts[byte];
            starts[byte] = sum;
            sum += here;
        }
        for (size_t i = 0; i < count; i++) to[starts[from[i].key >> shift & 0xFF]++] = from[i];
        radix_item *other = from;
        from = to;
        to = other;
    }
    if (from != items) memcpy(items, from, count * sizeof *items);
}

/* --- strings --------------------------------------------------------------------------------- */

/* The eight bytes from `depth` on, as a number; zeros behind the end. */
VEL_INLINE uint64_t string_head(const uint8_t *string, size_t depth) {
    size_t size = load_u32(string);
    if (depth >= size) return 0;
    uint64_t head = __builtin_bswap64(load_u64(string + 4 + depth));
    size_t left = size - depth;
    return left >= 8 ? head : head & ~(UINT64_MAX >> 8 * left);
}

static void insert_strings(const uint8_t *strings, radix_item *items, size_t count) {
    for (size_t i = 1; i < count; i++) {
        radix_item item = items[i];
        const uint8_t *string = radix_string(strings, item.value);
        size_t at = i;
        for (; at; at--) {
            const uint8_t *before = radix_string(strings, items[at - 1].value);
            if (bytes_order(before + 4, load_u32(before), string + 4, load_u32(string)) <= 0) break;
            items[at] = items[at - 1];
        }
        items[at] = item;
    }
}

/* All strings are equal up to `depth`, if zeros are put behind the shorter ones. */
static void sort_from(const uint8_t *strings, radix_item *items, radix_item *spare, size_t count,
                      size_t depth) {
    if (count <= FEW) {
        insert_strings(strings, items, count);
        return;
    }
    bool ended = true;
    for (size_t i = 0; i < count; i++) {
        if (i + PREFETCH_DISTANCE < count)
            __builtin_prefetch(radix_string(strings, items[i + PREFETCH_DISTANCE].value) + depth);
        const uint8_t *string = radix_string(strings, items[i].value);
        items[i].key = string_head(string, depth);
        if (depth < load_u32(string)) ended = false;
    }
    if (ended) {  /* only zeros tell them apart, and of these a shorter string has fewer */
        for (size_t i = 0; i < count; i++)
            items[i].key = load_u32(radix_string(strings, items[i].value));
        radix_sort(items, spare, count);
        return;
    }
    radix_sort(items, spare, count);
    for (size_t from = 0, to; from < count; from = to) {
        for (to = from + 1; to < count && items[to].key == items[from].key;) to++;
        if (to - from > 1) sort_from(strings, items + from, spare, to - from, depth + 8);
    }
}

void radix_sort_strings(const uint8_t *strings, radix_item *items, radix_item *spare,
                        size_t count) {
    sort_from(strings, items, spare, count, 0);
}
