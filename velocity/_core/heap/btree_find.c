/* btree_find.c: key search within a page. See btree_node.h. */
#include "heap/btree_node.h"

/* Three-way comparison of slot i's suffix with `suffix`. Requires: their heads are equal. */
VEL_INLINE int rest_order(const btree_node *n, uint32_t i, const uint8_t *suffix, uint32_t size) {
    uint32_t slot_size = node_suffix_size(n, i), mine = rest_size(slot_size);
    uint32_t theirs = rest_size(size);
    int order = short_compare(node_rest(n, i), suffix + NODE_HEAD_SIZE,
                              mine < theirs ? mine : theirs);
    return order ? order : (int)slot_size - (int)size;
}

/* The first position in [from, to) whose head is >= `head`, or `to`. The comparisons are
 * unpredictable, so the compiler is steered towards conditional moves. The first step narrows the
 * range to 2^k - 1 slots at its lower or upper end (the two may overlap). All later steps halve it
 * exactly, and their number is the same for most nodes. */
VEL_INLINE uint32_t head_find(const btree_node *n, uint32_t from, uint32_t to, uint32_t head) {
    const node_slot *base = n->slots + from, *upper;
    uint32_t count = to - from;
    if (vel_unlikely(!count)) return from;
    size_t step = (size_t)1 << (31 - __builtin_clz(count));
    upper = base + (count + 1 - step);
    base = __builtin_expect_with_probability(base[step - 1].head < head, 1, 0.5) ? upper : base;
    while (step >>= 1) {
        upper = base + step;
        base = __builtin_expect_with_probability(upper[-1].head < head, 1, 0.5) ? upper : base;
    }
    return (uint32_t)(base - n->slots);
}

/* The eight suffix bytes after the head, as a zero-padded big-endian integer. For a shorter suffix
 * the load includes the bytes before it: those are always inside the node, later ones may not
 * be. */
VEL_INLINE uint64_t rest_number(const btree_node *n, uint32_t i) {
    const node_slot *s = &n->slots[i];
    uint32_t at = s->at, size = s->size;
    if (n->level) {
        if (!link_is_long(s->link)) return 0;
        at = (s->link & LINK_AT) + 4;
        size = (s->link & LINK_CHILD) >> LINK_AT_BITS;
    }
    if (vel_likely(size >= NODE_HEAD_SIZE + 8))
        return __builtin_bswap64(load_u64((const uint8_t *)n + at));
    uint32_t few = rest_size(size);
    if (!few) return 0;
    return __builtin_bswap64(load_u64((const uint8_t *)n + at + few - 8)) << (64 - 8 * few);
}

/* The first position in [low, last) whose suffix is >= `key`. All of them have the key's head. */
static uint32_t rest_find(const btree_node *n, uint32_t low, uint32_t last, const uint8_t *key,
                          uint32_t size, bool *equal) {
    uint32_t left = last - low;
    /* The suffixes are scattered over the heap, so prefetch those that the search may read. */
    for (uint32_t i = 0, step = left / 16 + 1; left > 2 && !n->level && i < left; i += step)
        __builtin_prefetch(node_rest(n, low + i));
    if (left > 2 && size >= NODE_HEAD_SIZE + 8) {
        uint64_t number = __builtin_bswap64(load_u64(key + NODE_HEAD_SIZE));
        while (left > 1) {
            uint32_t half = left / 2;
            bool less = rest_number(n, low + half - 1) < number;
            low += __builtin_expect_with_probability(less, 1, 0.5) ? half : 0;
            left -= half;
        }
        uint64_t found = rest_number(n, low);
        if (found != number) return low + (found < number);
        left = last - low;
    }
    while (left > 1) {
        uint32_t half = left / 2;
        if (rest_order(n, low + half - 1, key, size) < 0) low += half;
        left -= half;
    }
    int order = rest_order(n, low, key, size);
    *equal = !order;
    return low + (order < 0);
}

/* Finish a search in which slots have the same head as the suffix; `low` is the first of them. */
static __attribute__((noinline)) uint32_t tie_find(const btree_node *n, uint32_t low,
                                                   const uint8_t *suffix, uint32_t size,
                                                   bool *equal) {
    uint32_t head = n->slots[low].head, last = low + 1;
    if (last < n->count && n->slots[last].head == head)
        last = head == UINT32_MAX ? n->count : head_find(n, last, n->count, head + 1);
    return rest_find(n, low, last, suffix, size, equal);
}

/* The general search, for keys that has_prefix rejects. */
static __attribute__((noinline)) uint32_t any_find(const btree_node *n, const uint8_t *key,
                                                   uint32_t size, bool *equal) {
    uint32_t prefix_size = n->prefix_size;
    if (prefix_size) {
        int order = short_compare(key, node_prefix(n), size < prefix_size ? size : prefix_size);
        if (order) return order > 0 ? n->count : 0;
        if (size < prefix_size) return 0;
        key += prefix_size;
        size -= prefix_size;
    }
    uint32_t head = suffix_head(key, size);
    uint32_t low = head_find(n, 0, n->count, head);
    if (low == n->count || n->slots[low].head != head) return low;
    return tie_find(n, low, key, size, equal);
}

/* Fast check that a key starts with the node's prefix. Also returns false if the prefix is longer
 * than 16 bytes or the key has fewer than eight bytes after it. */
VEL_INLINE bool has_prefix(const btree_node *n, const uint8_t *key, uint32_t size) {
    uint32_t prefix_size = n->prefix_size;
    const uint8_t *end = (const uint8_t *)n + n->size;
    if (vel_unlikely(prefix_size > 16 || size < prefix_size + 8)) return false;
    if (prefix_size > 8)
        return !((load_u64(end - prefix_size) ^ load_u64(key)) |
                 (load_u64(end - 8) ^ load_u64(key + prefix_size - 8)));
    uint32_t others = 64 - 8 * prefix_size;  /* bits */
    return !prefix_size || !((load_u64(end - 8) ^ load_u64(key) << others) >> others);
}

VEL_INLINE uint32_t find(const btree_node *n, const uint8_t *key, uint32_t size, bool *equal) {
    *equal = false;
    if (vel_unlikely(!has_prefix(n, key, size))) return any_find(n, key, size, equal);
    const uint8_t *suffix = key + n->prefix_size;
    uint32_t head = __builtin_bswap32(load_u32(suffix));
    uint32_t low = head_find(n, 0, n->count, head);
    if (low == n->count || n->slots[low].head != head) return low;
    return tie_find(n, low, suffix, size - n->prefix_size, equal);
}

uint32_t node_find(const btree_node *n, const uint8_t *key, uint32_t size, bool *equal) {
    return find(n, key, size, equal);
}

uint32_t node_route(const btree_node *n, const uint8_t *key, uint32_t size) {
    bool equal;
    uint32_t position = find(n, key, size, &equal);
    return position + equal;
}
