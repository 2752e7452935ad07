/* radix.c: see radix.h. */
#include "base/radix.h"

#define INSERTION_SORT_MAX 24u  /* insertion sort is faster for up to this many items */
#define PREFETCH_DISTANCE 16u

static void insertion_sort(radix_item *items, size_t count) {
    for (size_t i = 1; i < count; i++) {
        radix_item item = items[i];
        size_t at = i;
        for (; at && items[at - 1].key > item.key; at--) items[at] = items[at - 1];
        items[at] = item;
    }
}

/* The bits in which the keys differ. Sets *sorted if they are already in order. */
static uint64_t differing(const radix_item *items, size_t count, bool *sorted) {
    uint64_t differ = 0;
    bool descends = false;
    for (size_t i = 1; i < count; i++) {
        differ |= items[i].key ^ items[0].key;
        descends |= items[i].key < items[i - 1].key;
    }
    *sorted = !descends;
    return differ;
}

/* Sort by the key bytes in which `bits` has a bit set, least significant first. */
static void sort_by_bytes(radix_item *items, radix_item *spare, size_t count, uint64_t bits) {
    radix_item *from = items, *to = spare;
    for (int shift = 0; shift < 64; shift += 8) {
        if (!(bits >> shift & 0xFF)) continue;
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

/* Select the most significant differing bytes, enough to distinguish `count` random keys. Returns
 * the number of bits below them. */
static int first_bytes(uint64_t differ, size_t count) {
    int shift = 64;
    for (size_t distinct = 1; distinct < 4 * count && shift && differ << (64 - shift); ) {
        shift -= 8;
        distinct <<= __builtin_popcount(differ >> shift & 0xFF);
    }
    return shift;
}

/* The end of the group that starts at `from`: keys that are equal above the low `shift` bits. */
VEL_INLINE size_t group_end(const radix_item *items, size_t from, size_t count, int shift) {
    size_t to = from + 1;
    while (to < count && !((items[to].key ^ items[from].key) >> shift)) to++;
    return to;
}

void radix_sort(radix_item *items, radix_item *spare, size_t count) {
    bool sorted;
    if (count <= INSERTION_SORT_MAX) {
        insertion_sort(items, count);
        return;
    }
    uint64_t differ = differing(items, count, &sorted);
    if (sorted) return;
    int shift = first_bytes(differ, count);
    uint64_t first = differ >> shift << shift;
    sort_by_bytes(items, spare, count, first);
    for (size_t from = 0, to; from < count && first != differ; from = to)
        if ((to = group_end(items, from, count, shift)) - from > 1)
            radix_sort(items + from, spare, to - from);
}

size_t radix_sort_unique(radix_item *items, radix_item *spare, size_t count) {
    size_t kept = 0;
    radix_sort(items, spare, count);
    for (size_t i = 0; i < count; i++)
        if (!kept || items[kept - 1].key != items[i].key) items[kept++] = items[i];
    return kept;
}

/* --- strings --------------------------------------------------------------------------------- */

/* The eight bytes at offset `depth` as a big-endian integer, zero-padded past the end. It reads
 * nothing after the string, where another thread may be appending (heap/write_buffer.h). */
VEL_INLINE uint64_t string_head(const uint8_t *string, size_t depth) {
    size_t size = load_u32(string);
    if (depth >= size) return 0;
    size_t left = size - depth;
    if (left >= 8) return __builtin_bswap64(load_u64(string + 4 + depth));
    const uint8_t *end = string + 4 + size;
    uint64_t last = size >= 4 ? __builtin_bswap64(load_u64(end - 8))
                              : __builtin_bswap32(load_u32(end - 4));
    return last << 8 * (8 - left);
}

void radix_sort_strings(const uint8_t *strings, radix_item *items, radix_item *spare, size_t count,
                        size_t depth) {
    bool ended = true;
    for (size_t i = 0; i < count; i++) {
        if (i + PREFETCH_DISTANCE < count)
            __builtin_prefetch(radix_string(strings, items[i + PREFETCH_DISTANCE].value) + depth);
        const uint8_t *string = radix_string(strings, items[i].value);
        items[i].key = string_head(string, depth);
        if (depth < load_u32(string)) ended = false;
    }
    if (ended) {  /* they differ only in trailing zeros, so sort them by length */
        for (size_t i = 0; i < count; i++)
            items[i].key = load_u32(radix_string(strings, items[i].value));
        radix_sort(items, spare, count);
        return;
    }
    radix_sort(items, spare, count);
    for (size_t from = 0, to; from < count; from = to)
        if ((to = group_end(items, from, count, 0)) - from > 1)
            radix_sort_strings(strings, items + from, spare, to - from, depth + 8);
}
