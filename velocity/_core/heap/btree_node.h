/* btree_node.h: the nodes of a B+ tree. Private to the tree's own files.
 *
 * Leaves and their parents are small, so that a search can prefetch every cache line it may need.
 * When such a node receives a key longer than SMALL_KEY_MAX, it is rebuilt as a large node. Nodes
 * of higher levels are large: there are few, and they are usually in the CPU cache.
 *
 * A node consists of a header, slots in key order, free space, a heap that grows downwards, and a
 * prefix at the very end. All keys of the node start with the prefix; the rest of a key is its
 * suffix. A slot holds the head (the first four bytes of the suffix as a zero-padded integer), the
 * size of the suffix, and the heap offset of its remaining bytes.
 *
 * The keys of an inner node are separators: each is greater than all keys to its left, and not
 * greater than those of its own child. The leftmost child is first_child. Separators are truncated
 * as far as possible, usually to a suffix of four bytes or less. In that case the slot also holds
 * the child reference, and a search does not read the heap. A longer separator has the reference in
 * the heap, before its remaining bytes.
 *
 * The prefix is derived from the keys in the node, not from the node's key range. A new key without
 * the prefix sorts before or after all others. The node is then rebuilt with a shorter prefix, or
 * split at that end (btree_node.c).
 *
 * Thread-safe: the functions only touch their arguments. The caller synchronizes access to them.
 */
#ifndef VEL_BTREE_NODE_H
#define VEL_BTREE_NODE_H

#include "heap/btree.h"

#define SMALL_SIZE 2048u    /* size of a small node in bytes */
#define SMALL_KEY_MAX 300u  /* longest key in a small node; three such keys always fit */
#define NODE_REF_SHIFT 7    /* a node's block is aligned to its size: 128 granules at least */
#define NODE_HEAD_SIZE 4u
#define NODE_PREFETCHED 1088u  /* bytes at the start of a node that a search prefetches: most slots
                                * of a small node */
#define NODE_NO_POSITION 0xFFFFu

typedef struct {
    uint32_t head;
    union {
        struct {
            uint16_t at;      /* offset in the node */
            uint16_t size;    /* of the suffix, head included */
        };
        uint32_t link;        /* inner nodes: see LINK_CHILD_BITS */
    };
} node_slot;

typedef struct {
    uint16_t count;
    uint16_t heap;         /* offset of the heap's lowest byte */
    uint16_t used;         /* bytes in use, excluding holes that removed keys left in the heap */
    uint16_t prefix_size;
    uint16_t last;         /* position of the newest key; NODE_NO_POSITION: none */
    uint8_t level;         /* 0: a leaf */
    uint8_t streak_up, streak_down;  /* consecutive ascending and descending inserts */
    uint8_t unloaded;      /* an unloaded range: no keys, `below` is their count */
    uint16_t size;         /* SMALL_SIZE or BTREE_NODE_SIZE */
    uint32_t first_child;  /* inner nodes */
    uint8_t below[8];      /* u64: keys in an inner node's subtree, or in an unloaded range */
    node_slot slots[];
} btree_node;

static_assert(sizeof(node_slot) == 8, "slots are two words");
static_assert(sizeof(btree_node) == 28, "no holes in the header");
static_assert(sizeof(btree_node) + 3 * (sizeof(node_slot) + 4 + BTREE_KEY_MAX) <= BTREE_NODE_SIZE,
              "a split leaves keys on both sides");
static_assert(sizeof(btree_node) + 3 * (sizeof(node_slot) + 4 + SMALL_KEY_MAX) <= SMALL_SIZE,
              "and so does that of a small node");

/* The link of an inner node's slot. For a short suffix the upper five bits hold its size and the
 * others the child. For a suffix that continues in the heap the upper bits are LINK_LONG, and the
 * others hold its size and the heap offset of the child and the remaining bytes. */
#define LINK_CHILD_BITS 27
#define LINK_CHILD (((uint32_t)1 << LINK_CHILD_BITS) - 1)
#define LINK_LONG (NODE_HEAD_SIZE + 1)
#define LINK_AT_BITS 12
#define LINK_AT (((uint32_t)1 << LINK_AT_BITS) - 1)
static_assert(SLAB_REF_BITS - NODE_REF_SHIFT <= LINK_CHILD_BITS, "a reference fits");
static_assert(BTREE_NODE_SIZE <= LINK_AT + 1 &&
              BTREE_KEY_MAX < 1u << (LINK_CHILD_BITS - LINK_AT_BITS), "a place fits");

/* A key with the child to its right, outside of any node. */
typedef struct {
    const uint8_t *key;
    uint32_t size;
    uint32_t child;
} node_entry;

VEL_INLINE btree_node *node_at(const vel_btree *t, uint32_t ref) {
    return (btree_node *)(void *)slab_at(t->slab, (vel_ref)ref << NODE_REF_SHIFT);
}
VEL_INLINE const uint8_t *node_prefix(const btree_node *n) {
    return (const uint8_t *)n + n->size - n->prefix_size;
}
/* A search reads the header, the prefix at the end, a few slots and a key, and each address depends
 * on the previous load. Prefetching them together costs one cache miss. If `reads` is set, the keys
 * of a leaf will be read, so the entire leaf is prefetched. */
VEL_INLINE void node_prefetch(const btree_node *n, unsigned level, bool reads) {
    const uint8_t *node = (const uint8_t *)n;
    __builtin_prefetch(node + (level > 1 ? BTREE_NODE_SIZE : SMALL_SIZE) - 1);
#pragma GCC unroll 32
    for (size_t at = 0; at < NODE_PREFETCHED; at += 64) __builtin_prefetch(node + at);
    if (level || !reads) return;
#pragma GCC unroll 32
    for (size_t at = NODE_PREFETCHED; at < SMALL_SIZE - 64; at += 64) __builtin_prefetch(node + at);
}
/* The number of keys in a node's subtree. */
VEL_INLINE uint64_t node_entries(const btree_node *n) {
    return n->level || vel_unlikely(n->unloaded) ? load_u64(n->below) : n->count;
}
/* The number of keys under the children [first, end) of an inner node. */
uint64_t node_entries_of(const vel_btree *t, const btree_node *n, uint32_t first, uint32_t end);
/* How many bytes a suffix takes in the heap. */
VEL_INLINE uint32_t node_heap_size(unsigned level, uint32_t suffix_size) {
    return suffix_size > NODE_HEAD_SIZE ? suffix_size - NODE_HEAD_SIZE + (level ? 4 : 0) : 0;
}
/* How many bytes a key takes in a node, without the prefix. */
VEL_INLINE uint32_t node_entry_size(unsigned level, uint32_t suffix_size) {
    return (uint32_t)sizeof(node_slot) + node_heap_size(level, suffix_size);
}
VEL_INLINE bool link_is_long(uint32_t link) { return link >> LINK_CHILD_BITS == LINK_LONG; }
VEL_INLINE uint32_t node_suffix_size(const btree_node *n, uint32_t i) {
    const node_slot *s = &n->slots[i];
    if (!n->level) return s->size;
    return link_is_long(s->link) ? (s->link & LINK_CHILD) >> LINK_AT_BITS
                                 : s->link >> LINK_CHILD_BITS;
}
/* The heap offset of a suffix. Meaningful only if the suffix is longer than its head. */
VEL_INLINE uint32_t node_heap_at(const btree_node *n, uint32_t i) {
    return n->level ? n->slots[i].link & LINK_AT : n->slots[i].at;
}
VEL_INLINE const uint8_t *node_rest(const btree_node *n, uint32_t i) {
    return (const uint8_t *)n + node_heap_at(n, i) + (n->level ? 4 : 0);
}
VEL_INLINE uint32_t node_child(const btree_node *n, uint32_t child) {
    if (!child) return n->first_child;
    uint32_t link = n->slots[child - 1].link;
    if (vel_likely(!link_is_long(link))) return link & LINK_CHILD;
    return load_u32((const uint8_t *)n + (link & LINK_AT));
}
/* Replace a child reference. */
VEL_INLINE void node_set_child(btree_node *n, uint32_t child, uint32_t ref) {
    uint32_t *link = child ? &n->slots[child - 1].link : &n->first_child;
    if (child && link_is_long(*link)) store_u32((uint8_t *)n + (*link & LINK_AT), ref);
    else *link = (child ? *link & ~LINK_CHILD : 0) | ref;
}
/* The child of a node. The child is prefetched; `reads` is as in node_prefetch. */
VEL_INLINE uint32_t node_enter(const vel_btree *t, const btree_node *n, uint32_t child,
                               bool reads) {
    uint32_t ref = node_child(n, child);
    node_prefetch(node_at(t, ref), n->level - 1u, reads);
    return ref;
}
VEL_INLINE uint32_t node_key_size(const btree_node *n, uint32_t i) {
    return (uint32_t)n->prefix_size + node_suffix_size(n, i);
}
/* The first bytes of a suffix as a big-endian integer, so that heads compare like the bytes. */
VEL_INLINE uint32_t suffix_head(const uint8_t *suffix, uint32_t size) {
    if (vel_likely(size >= NODE_HEAD_SIZE)) return __builtin_bswap32(load_u32(suffix));
    uint32_t head = 0;
    for (uint32_t i = 0; i < size; i++) head |= (uint32_t)suffix[i] << (24 - 8 * i);
    return head;
}

VEL_INLINE uint32_t rest_size(uint32_t suffix_size) {
    return suffix_size > NODE_HEAD_SIZE ? suffix_size - NODE_HEAD_SIZE : 0;
}

/* memcmp, optimized for up to 16 bytes. It compares the first and the last word, which may
 * overlap. */
VEL_INLINE int short_compare(const uint8_t *a, const uint8_t *b, uint32_t size) {
    uint64_t x, y;
    if (size >= 8) {
        x = __builtin_bswap64(load_u64(a));
        y = __builtin_bswap64(load_u64(b));
        if (x == y) {
            if (vel_unlikely(size > 16)) return memcmp(a + 8, b + 8, size - 8);
            x = __builtin_bswap64(load_u64(a + size - 8));
            y = __builtin_bswap64(load_u64(b + size - 8));
        }
    } else if (size >= 4) {
        x = (uint64_t)__builtin_bswap32(load_u32(a)) << 32 |
            __builtin_bswap32(load_u32(a + size - 4));
        y = (uint64_t)__builtin_bswap32(load_u32(b)) << 32 |
            __builtin_bswap32(load_u32(b + size - 4));
    } else {
        if (!size) return 0;
        x = (uint64_t)a[0] << 16 | (uint64_t)a[size / 2] << 8 | a[size - 1];
        y = (uint64_t)b[0] << 16 | (uint64_t)b[size / 2] << 8 | b[size - 1];
    }
    return (x > y) - (x < y);
}

/* Whether the seek key of a reverse cursor is the lower bound of its unloaded range, so that all
 * keys it will return precede that range. Defined in btree_unloaded.c. */
bool cursor_is_below(const btree_cursor *c);

/* --- btree.c, for btree_unloaded.c ------------------------------------------------------------ */

enum { SMALL, LARGE };  /* node sizes, as indexes into vel_btree.spares */

/* Take a reserved node. */
uint32_t btree_take(vel_btree *t, int kind);
/* Find the path to a key. Returns the leaf. */
uint32_t btree_path_to(const vel_btree *t, btree_path *w, const uint8_t *key, uint32_t size);
/* Link the child of `right` as the right sibling of the path's node on a level. Requires:
 * reserved. */
void btree_link(vel_btree *t, btree_path *w, uint32_t level, node_entry right);
/* Replace the path's small node on a level with a large one. */
void btree_exchange(vel_btree *t, btree_path *w, uint32_t level, uint32_t large);

/* --- btree_find.c ----------------------------------------------------------------------------- */

/* The position of the first key that is not less than this one. *equal: the two are equal. */
uint32_t node_find(const btree_node *n, const uint8_t *key, uint32_t size, bool *equal);
/* The child of an inner node that a key belongs to. */
uint32_t node_route(const btree_node *n, const uint8_t *key, uint32_t size);

/* --- btree_node.c ----------------------------------------------------------------------------- */

/* Copy key i to `out`. Returns its size. */
uint32_t node_key(const btree_node *n, uint32_t i, uint8_t *out);
/* `size` is the size of the node's block: SMALL_SIZE or BTREE_NODE_SIZE. */
void node_init(btree_node *n, uint32_t size, unsigned level, const uint8_t *prefix,
               uint32_t prefix_size);
/* Insert an entry at a position. Returns false and changes nothing if the node must be split
 * first. */
bool node_insert(btree_node *n, uint32_t position, const node_entry *entry);
/* Split the node and insert the entry. The upper part moves to `right`, an uninitialized node of
 * the same size. *up receives the separator; its bytes are in up_key (BTREE_KEY_MAX bytes). The
 * caller sets its child, and `below` in both nodes. */
void node_split(btree_node *n, btree_node *right, uint32_t position, const node_entry *entry,
                node_entry *up, uint8_t *up_key);
void node_remove(btree_node *n, uint32_t position);
/* Copy a small node to `to`, an uninitialized large node. */
void node_enlarge(const btree_node *small, btree_node *to);
/* Two nodes are merged into n if they take at most this many bytes: three quarters of n. */
VEL_INLINE uint32_t node_merged_max(const btree_node *n) { return n->size * 3u / 4; }
/* Whether two nodes are certainly too full to merge, based on their current sizes. */
VEL_INLINE bool node_merge_fails(const btree_node *n, const btree_node *right) {
    return n->used + right->used >
           node_merged_max(n) + sizeof *n + n->prefix_size + right->prefix_size;
}
/* Move all keys of `right` into n if they fit, and return whether they did. `right` is the next
 * child of the same parent, and `between` is their separator in the parent. */
bool node_merge(btree_node *n, const btree_node *right, const node_entry *between);

#endif
