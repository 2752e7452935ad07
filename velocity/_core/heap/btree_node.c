/* btree_node.c: insertion, removal, splitting and merging of pages. See btree_node.h. */
#include "heap/btree_node.h"

#define STREAK_MIN 8u           /* adjacent inserts that count as a sequential streak */
#define NEAR_DIVISOR 8u         /* the outer 1/8 of a node's keys count as near its end */
#define SPLIT_DIVISOR 16u       /* a split during a streak moves only 1/16 of the entries */
#define HEADROOM_DIVISOR 32u    /* a rebuild must leave 1/32 of the node free, or every insert
                                 * would cause another */

static uint32_t common_size(const uint8_t *a, const uint8_t *b, uint32_t size) {
    uint32_t i = 0;
    while (i < size && a[i] == b[i]) i++;
    return i;
}

/* Copy a suffix to `out`, omitting its first `skip` bytes. */
static void suffix_write(const btree_node *n, uint32_t i, uint32_t skip, uint8_t *out) {
    uint32_t size = node_suffix_size(n, i);
    uint32_t in_head = size < NODE_HEAD_SIZE ? size : NODE_HEAD_SIZE;
    uint32_t head = __builtin_bswap32(n->slots[i].head);
    if (skip < in_head) {
        memcpy(out, (const uint8_t *)&head + skip, in_head - skip);
        out += in_head - skip;
        skip = in_head;
    }
    if (size > skip) memcpy(out, node_rest(n, i) + (skip - NODE_HEAD_SIZE), size - skip);
}

uint32_t node_key(const btree_node *n, uint32_t i, uint8_t *out) {
    uint32_t size = node_suffix_size(n, i), prefix_size = n->prefix_size;
    bytes_copy(out, node_prefix(n), prefix_size);
    if (vel_likely(size > NODE_HEAD_SIZE)) {
        store_u32(out + prefix_size, __builtin_bswap32(n->slots[i].head));
        bytes_copy(out + prefix_size + NODE_HEAD_SIZE, node_rest(n, i), size - NODE_HEAD_SIZE);
    } else {
        suffix_write(n, i, 0, out + prefix_size);
    }
    return prefix_size + size;
}

/* --- layout ----------------------------------------------------------------------------------- */

void node_init(btree_node *n, uint32_t size, unsigned level, const uint8_t *prefix,
               uint32_t prefix_size) {
    n->count = 0;
    n->heap = (uint16_t)(size - prefix_size);
    n->used = (uint16_t)(sizeof *n + prefix_size);
    n->prefix_size = (uint16_t)prefix_size;
    n->last = NODE_NO_POSITION;
    n->level = (uint8_t)level;
    n->streak_up = n->streak_down = 0;
    n->unloaded = false;
    n->size = (uint16_t)size;
    n->first_child = 0;
    store_u64(n->below, 0);
    if (prefix_size) memcpy((uint8_t *)n + n->heap, prefix, prefix_size);
}

/* The free bytes between the slots and the heap. */
VEL_INLINE uint32_t node_free_bytes(const btree_node *n) {
    return n->heap - (uint32_t)(sizeof *n + n->count * sizeof(node_slot));
}

/* Allocate heap space for an entry and fill its slot. Returns the address for the suffix bytes
 * after the head. */
VEL_INLINE uint8_t *slot_fill(btree_node *n, node_slot *s, uint32_t head, uint32_t suffix_size,
                              uint32_t child) {
    uint32_t size = node_heap_size(n->level, suffix_size);
    n->heap = (uint16_t)(n->heap - size);
    n->used = (uint16_t)(n->used + size + sizeof *s);
    n->count++;
    s->head = head;
    uint8_t *heap = (uint8_t *)n + n->heap;
    if (!n->level) {
        s->at = n->heap;
        s->size = (uint16_t)suffix_size;
        return heap;
    }
    s->link = size ? LINK_LONG << LINK_CHILD_BITS | suffix_size << LINK_AT_BITS | n->heap
                   : suffix_size << LINK_CHILD_BITS | child;
    if (size) store_u32(heap, child);
    return heap + 4;
}

/* memcpy, optimized for 4 to 16 bytes. */
VEL_INLINE void rest_copy(uint8_t *to, const uint8_t *from, uint32_t size) {
    if (vel_likely(size - 8 <= 8)) {
        uint64_t first = load_u64(from), last = load_u64(from + size - 8);
        store_u64(to, first);
        store_u64(to + size - 8, last);
    } else if (size - 4 <= 4) {
        uint32_t first = load_u32(from), last = load_u32(from + size - 4);
        store_u32(to, first);
        store_u32(to + size - 4, last);
    } else if (size) {
        memcpy(to, from, size);
    }
}

/* The input for building a node: the ordered entries of one or two nodes, optionally with an extra
 * entry between them. */
typedef struct {
    const btree_node *first, *second;
    const node_entry *between;     /* NULL: none */
    uint32_t first_count, second_from, count;
} sequence;

/* The node that holds entry i, and its position in *at. Returns NULL for the extra entry. */
VEL_INLINE const btree_node *sequence_at(const sequence *s, uint32_t i, uint32_t *at) {
    *at = i;
    if (i < s->first_count) return s->first;
    i -= s->first_count;
    if (s->between && i-- == 0) return NULL;
    *at = i + s->second_from;
    return s->second;
}

static uint32_t sequence_size(const sequence *s, uint32_t i) {
    uint32_t at;
    const btree_node *n = sequence_at(s, i, &at);
    return n ? node_key_size(n, at) : s->between->size;
}

/* Copy a key to `out`, omitting its first `skip` bytes. Returns its full size. */
static uint32_t sequence_key(const sequence *s, uint32_t i, uint32_t skip, uint8_t *out) {
    uint32_t at;
    const btree_node *n = sequence_at(s, i, &at);
    if (!n) {
        memcpy(out, s->between->key + skip, s->between->size - skip);
        return s->between->size;
    }
    if (skip < n->prefix_size) {
        memcpy(out, node_prefix(n) + skip, n->prefix_size - skip);
        suffix_write(n, at, 0, out + n->prefix_size - skip);
    } else {
        suffix_write(n, at, skip - n->prefix_size, out);
    }
    return node_key_size(n, at);
}

static uint32_t sequence_child(const sequence *s, uint32_t i) {
    uint32_t at;
    const btree_node *n = sequence_at(s, i, &at);
    return n ? node_child(n, at + 1) : s->between->child;
}

/* Copy the longest common prefix of the entries [from, to) to `prefix`. Returns its size. */
static uint32_t sequence_prefix(const sequence *s, uint32_t from, uint32_t to, uint8_t *prefix) {
    uint8_t last[BTREE_KEY_MAX];
    uint32_t size = sequence_key(s, from, 0, prefix), last_size = sequence_key(s, to - 1, 0, last);
    return common_size(prefix, last, size < last_size ? size : last_size);
}

/* The bytes that a node with the entries [from, to) would use. */
static uint32_t sequence_used(const sequence *s, uint32_t from, uint32_t to, unsigned level,
                              uint32_t prefix_size) {
    uint32_t used = (uint32_t)sizeof(btree_node) + prefix_size;
    for (uint32_t i = from; i < to; i++)
        used += node_entry_size(level, sequence_size(s, i) - prefix_size);
    return used;
}

static bool sequence_fits(const sequence *s, uint32_t from, uint32_t to, unsigned level,
                          uint32_t size_max) {
    uint8_t prefix[BTREE_KEY_MAX];
    uint32_t prefix_size = sequence_prefix(s, from, to, prefix);
    return sequence_used(s, from, to, level, prefix_size) <= size_max;
}

/* Append entries from a node with the same prefix and level. */
static void entries_copy(const btree_node *source, uint32_t at, uint32_t count, btree_node *n) {
    node_slot *to = &n->slots[n->count];
    uint32_t heap = n->heap;
    for (uint32_t i = at; i < at + count; i++, to++) {
        uint32_t size = node_heap_size(n->level, node_suffix_size(source, i));
        heap -= size;
        *to = source->slots[i];
        if (!n->level) to->at = (uint16_t)heap;
        else if (size) to->link = (to->link & ~LINK_AT) | heap;
        rest_copy((uint8_t *)n + heap, (const uint8_t *)source + node_heap_at(source, i), size);
    }
    n->used = (uint16_t)(n->used + n->heap - heap + count * sizeof *to);
    n->heap = (uint16_t)heap;
    n->count = (uint16_t)(n->count + count);
}

/* Build n, a node of `size` bytes, from the entries [from, to). Requires: they fit, and are not
 * stored in n itself. */
static void sequence_write(const sequence *s, uint32_t from, uint32_t to, unsigned level,
                           btree_node *n, uint32_t size) {
    uint8_t key[BTREE_KEY_MAX];
    uint32_t prefix_size = sequence_prefix(s, from, to, key);
    node_init(n, size, level, key, prefix_size);
    for (uint32_t i = from; i < to;) {
        uint32_t at, child = level ? sequence_child(s, i) : 0;
        const btree_node *source = sequence_at(s, i, &at);
        if (vel_likely(source && source->prefix_size == prefix_size)) {
            uint32_t left = (i < s->first_count ? s->first_count : s->count) - i;
            entries_copy(source, at, left < to - i ? left : to - i, n);
            i += left;
            continue;
        }
        uint32_t left = sequence_key(s, i++, prefix_size, key) - prefix_size;
        uint8_t *rest = slot_fill(n, &n->slots[n->count], suffix_head(key, left), left, child);
        rest_copy(rest, key + NODE_HEAD_SIZE, rest_size(left));
    }
    vel_assert(n->used <= size && (uint8_t *)&n->slots[n->count] <= (uint8_t *)n + n->heap);
}

/* --- changing --------------------------------------------------------------------------------- */

/* Detect sequential inserts. An ascending streak continues if a key directly follows the previous
 * one or, to allow for nearly sorted input, is near the end of the node. Likewise descending. */
static void streak_update(btree_node *n, uint32_t position) {
    uint32_t near = n->count / NEAR_DIVISOR, last = n->last;
    bool up = position == last + 1 || position + near >= n->count - 1u;
    bool down = position == last || position <= near;
    n->streak_up = up ? (uint8_t)(n->streak_up + (n->streak_up < UINT8_MAX)) : 0;
    n->streak_down = down ? (uint8_t)(n->streak_down + (n->streak_down < UINT8_MAX)) : 0;
    n->last = (uint16_t)position;
}

/* Rebuild n with one more entry, in at most size_max bytes. On failure n is unchanged. */
static bool insert_rebuilding(btree_node *n, uint32_t position, const node_entry *entry,
                              uint32_t size_max) {
    uint64_t copy[BTREE_NODE_SIZE / sizeof(uint64_t)];
    btree_node *old = (btree_node *)(void *)copy;
    sequence s = {old, old, entry, position, position, n->count + 1u};
    memcpy(old, n, n->size);
    if (!sequence_fits(&s, 0, s.count, n->level, size_max)) return false;
    sequence_write(&s, 0, s.count, old->level, n, old->size);
    n->first_child = old->first_child;
    memcpy(n->below, old->below, sizeof n->below);
    n->last = old->last;
    n->streak_up = old->streak_up;
    n->streak_down = old->streak_down;
    streak_update(n, position);
    return true;
}

/* Whether the prefix could be longer: a node that started with at most one key has a short prefix
 * or none. Checked each time the number of keys doubles. */
VEL_INLINE bool prefix_lags(const btree_node *n) {
    return n->count >= 8 && !(n->count & (n->count - 1)) &&
           node_suffix_size(n, 0) && n->slots[0].head >> 24 == n->slots[n->count - 1].head >> 24;
}

bool node_insert(btree_node *n, uint32_t position, const node_entry *entry) {
    uint32_t prefix_size = n->prefix_size;
    /* A key between two others shares their prefix. */
    bool shares = (position && position < n->count) ||
                  (entry->size >= prefix_size &&
                   !short_compare(entry->key, node_prefix(n), prefix_size));
    uint32_t size = entry->size - prefix_size;
    if (vel_unlikely(!shares || node_entry_size(n->level, size) > node_free_bytes(n)))
        return insert_rebuilding(n, position, entry, n->size - n->size / HEADROOM_DIVISOR);
    if (vel_unlikely(prefix_lags(n)) && insert_rebuilding(n, position, entry, n->size))
        return true;
    node_slot *s = &n->slots[position];
    const uint8_t *suffix = entry->key + prefix_size;
    memmove(s + 1, s, (n->count - position) * sizeof *s);
    uint8_t *rest = slot_fill(n, s, suffix_head(suffix, size), size, entry->child);
    rest_copy(rest, suffix + NODE_HEAD_SIZE, rest_size(size));
    streak_update(n, position);
    return true;
}

/* Whether both halves of a split before entry `middle` fit. In an inner node that entry moves
 * up. */
static bool split_fits(const sequence *s, uint32_t middle, const btree_node *n) {
    return sequence_fits(s, 0, middle, n->level, n->size) &&
           sequence_fits(s, middle + (n->level ? 1 : 0), s->count, n->level, n->size);
}

/* The position that divides entries of `all` bytes into halves of about equal size. */
static uint32_t split_half(const sequence *s, unsigned level, uint32_t prefix_size, uint32_t all) {
    uint32_t half = all / 2, used = 0, i = 0;
    while (used < half) used += node_entry_size(level, sequence_size(s, i++) - prefix_size);
    return i;
}

/* The split point for an insert at `position` during a streak, or 0 if there is no streak. The node
 * that the streak has passed stays full, except for some space for late keys. */
static uint32_t split_streak(const sequence *s, const btree_node *n, uint32_t position) {
    uint32_t last = s->count - 1, near = n->count / NEAR_DIVISOR;
    if (n->streak_up >= STREAK_MIN && position + near >= last)
        return last - last / SPLIT_DIVISOR - 2 * (last - position);
    if (n->streak_down >= STREAK_MIN && position <= near)
        return 1 + last / SPLIT_DIVISOR + 2 * position;
    if (n->streak_up >= STREAK_MIN && position == n->last + 1u) return position + 1;
    if (n->streak_down >= STREAK_MIN && position == n->last) return position;
    return 0;
}

/* Choose the split point. Sets *forced if a key without the node's prefix must be split off on its
 * own because equal halves would not fit. If the key has the prefix, they always fit. */
static uint32_t split_middle(const sequence *s, const btree_node *n, uint32_t position,
                             bool *forced) {
    unsigned level = n->level;
    uint32_t lowest = 1, highest = s->count - (level ? 2 : 1), size = s->between->size;
    uint32_t middle = split_streak(s, n, position);
    *forced = false;
    if (middle >= lowest && middle <= highest && split_fits(s, middle, n)) return middle;
    uint32_t shared = common_size(s->between->key, node_prefix(n),
                                  size < n->prefix_size ? size : n->prefix_size);
    bool has_prefix = shared == n->prefix_size;
    uint32_t all = has_prefix ? n->used + node_entry_size(level, size - shared)
                              : sequence_used(s, 0, s->count, level, shared);
    middle = split_half(s, level, shared, all);
    middle = middle < lowest ? lowest : middle > highest ? highest : middle;
    if (has_prefix || split_fits(s, middle, n)) return middle;
    *forced = true;
    return position ? highest : lowest;
}

/* The shortest separator for a leaf split before `middle`. After a forced split it is the boundary
 * of the keys with the node's prefix; otherwise each further key without the prefix could force
 * another split. */
static uint32_t leaf_separator(const sequence *s, const btree_node *n, uint32_t middle, bool forced,
                               uint8_t *up) {
    if (forced) {
        uint32_t size = n->prefix_size;
        memcpy(up, node_prefix(n), size);
        if (middle == 1) return size;
        while (up[size - 1] == UINT8_MAX) size--;
        up[size - 1]++;
        return size;
    }
    uint8_t left[BTREE_KEY_MAX];
    uint32_t left_size = sequence_key(s, middle - 1, 0, left);
    uint32_t size = sequence_key(s, middle, 0, up);
    return common_size(left, up, left_size < size ? left_size : size) + 1;
}

void node_split(btree_node *n, btree_node *right, uint32_t position, const node_entry *entry,
                node_entry *up, uint8_t *up_key) {
    uint64_t copy[BTREE_NODE_SIZE / sizeof(uint64_t)];
    btree_node *old = (btree_node *)(void *)copy;
    sequence s = {old, old, entry, position, position, n->count + 1u};
    memcpy(old, n, n->size);
    bool forced, inner = old->level != 0;
    uint32_t middle = split_middle(&s, old, position, &forced);
    up->key = up_key;
    up->size = inner ? sequence_key(&s, middle, 0, up_key)
                     : leaf_separator(&s, old, middle, forced, up_key);
    sequence_write(&s, 0, middle, old->level, n, old->size);
    sequence_write(&s, middle + inner, s.count, old->level, right, old->size);
    n->first_child = old->first_child;
    right->first_child = inner ? sequence_child(&s, middle) : 0;
    if (inner) return;
    /* The streak continues in the node that received the new key. */
    btree_node *home = position < middle ? n : right;
    home->last = (uint16_t)(position < middle ? position : position - middle);
    home->streak_up = old->streak_up;
    home->streak_down = old->streak_down;
}

void node_remove(btree_node *n, uint32_t position) {
    node_slot *s = &n->slots[position];
    uint32_t rest = node_heap_size(n->level, node_suffix_size(n, position));
    if (rest && node_heap_at(n, position) == n->heap) n->heap = (uint16_t)(n->heap + rest);
    n->used = (uint16_t)(n->used - rest - sizeof *s);
    n->count--;
    memmove(s, s + 1, (n->count - position) * sizeof *s);
    if (n->last != NODE_NO_POSITION && n->last >= position)
        n->last = n->last == 0 ? NODE_NO_POSITION : (uint16_t)(n->last - 1);
}

bool node_merge(btree_node *n, const btree_node *right, const node_entry *between) {
    uint64_t copy[BTREE_NODE_SIZE / sizeof(uint64_t)];
    btree_node *left = (btree_node *)(void *)copy;
    bool inner = n->level != 0;
    /* Some keys may be too long for a small node. */
    if (right->size > n->size || (n->size == SMALL_SIZE && between->size > SMALL_KEY_MAX))
        return false;
    node_entry down = {between->key, between->size, right->first_child};
    sequence s = {n, right, inner ? &down : NULL, n->count, 0, n->count + right->count + inner};
    uint8_t prefix[BTREE_KEY_MAX];
    uint32_t size = s.count ? sequence_prefix(&s, 0, s.count, prefix) : 0;
    if (sequence_used(&s, 0, s.count, n->level, size) > node_merged_max(n)) return false;
    memcpy(left, n, n->size);
    s.first = left;
    sequence_write(&s, 0, s.count, left->level, n, left->size);
    n->first_child = left->first_child;
    store_u64(n->below, load_u64(left->below) + load_u64(right->below));
    return true;
}

void node_enlarge(const btree_node *small, btree_node *to) {
    sequence s = {small, NULL, NULL, small->count, 0, small->count};
    if (s.count) sequence_write(&s, 0, s.count, small->level, to, BTREE_NODE_SIZE);
    else node_init(to, BTREE_NODE_SIZE, small->level, NULL, 0);
    to->first_child = small->first_child;
    memcpy(to->below, small->below, sizeof to->below);
}
