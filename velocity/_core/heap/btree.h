/* btree.h: an ordered set of byte strings: a B+ tree of slotted pages with prefix truncation and
 * key heads (Graefe 2011, "Modern B-Tree Techniques").
 *
 * Nodes are slab blocks; see btree_node.h for their layout. Leaves and their parents are 2 KiB, or
 * 4 KiB when they hold long keys. All other nodes are 4 KiB. The tree has no values: an index
 * appends the document's hash to each key, so keys are distinct. Keys are in memcmp order, and a
 * prefix sorts before longer keys that start with it.
 *
 * A full node is split into halves of equal byte size. When keys arrive in ascending or descending
 * order, or nearly so, the node is split at the newest key instead, which keeps the nodes full. A
 * node that is less than a quarter full is merged with a sibling if the result is at most three
 * quarters full. An empty node is freed immediately.
 *
 * Some keys may exist only in the sorted runs (SSTables) on disk. An unloaded range is a leaf that
 * stands for all keys in its range and stores only their count (btree_unloaded.c). A caller that
 * needs the keys faults in part of the range with btree_fill. A write to an unloaded range is
 * blind: it adjusts the count and is recorded in the write buffer. So the caller must ensure that
 * an inserted key was absent and a removed key was present. btree_has requires that the key's leaf
 * is loaded.
 *
 * With 2 KiB, a search can prefetch all that it needs of a leaf at once. Larger leaves are slower,
 * and much smaller ones make their parents outgrow the L2 cache.
 *
 * Threads: the tree does no locking. Functions that take a const tree may run concurrently. The
 * others require the slab's commit lock and exclusive access to the tree.
 *
 * Ordering: there are no optimistic reads. A reader holds the commit lock or the owner's latch
 * (latch.h), and a writer holds both. So nodes are changed in place, split, merged and freed with
 * plain stores, and without epochs. Only `memory` and `keyspace` change outside the latch while
 * readers load them, and they publish nothing, so they are relaxed. Even these need the latch or
 * the lock, because eviction and rebuilds replace the whole struct.
 */
#ifndef VEL_BTREE_H
#define VEL_BTREE_H

#include "base/base.h"
#include "heap/slab.h"
#include "heap/write_buffer.h"

#define BTREE_KEY_MAX 1100u   /* bytes; three such keys always fit a node */
#define BTREE_HEIGHT_MAX 28   /* levels; enough, as a slab has at most 2^27 blocks */
#define BTREE_NODE_SIZE 4096u /* size of a large node in bytes */

typedef struct {
    vel_slab *slab;
    uint64_t count;        /* keys */
    uint64_t memory;       /* bytes of nodes, reserved ones included; read relaxed */
    uint32_t root;         /* btree_node.h: node_at */
    uint32_t height;       /* levels, 1: the root is a leaf */
    struct {
        uint32_t first, count;  /* nodes for reserved inserts; an intrusive list */
    } spares[2];           /* small nodes; large nodes */
    uint32_t shape;        /* changes with every split, merge and freed node */
    uint32_t unloaded_count;  /* leaves that are unloaded ranges */
    bool began_unloaded;   /* if set, some leaves may be empty */
    uint32_t keyspace;     /* identifies the tree in the write buffer */
    vel_write_buffer *write_buffer;  /* records every change; may be NULL */
} vel_btree;
VEL_INLINE uint32_t btree_spares(const vel_btree *t) {
    return t->spares[0].count + t->spares[1].count;
}

/* Create an empty tree. Returns VEL_OK, VEL_E_MEMORY_LIMIT or VEL_E_NOMEM. On failure *t is zeroed,
 * which btree_close accepts. */
vel_status btree_open(vel_btree *t, vel_slab *slab);
/* Free all nodes. */
void btree_close(vel_btree *t);
/* Call `move` for the block of each node. */
void btree_move(vel_btree *t, block_mover move, void *context);

/* Guarantee that the next `inserts` btree_insert calls cannot fail, whatever their keys, even with
 * removals in between. This reserves a node per level for each insert. For many inserts it is
 * better to insert early, one key at a time, and to roll back if something else fails. Each call
 * first drops the unused part of the previous reservation; `inserts` 0 does only that. Returns
 * VEL_OK, VEL_E_MEMORY_LIMIT or VEL_E_NOMEM. On failure nothing is reserved and the tree is
 * unchanged. May run concurrently with functions that take a const tree: it changes only the spare
 * nodes and `memory`, which they do not read. */
vel_status btree_reserve(vel_btree *t, size_t inserts);
/* Returns false if the key was already present. Requires: reserved; size <= BTREE_KEY_MAX. */
bool btree_insert(vel_btree *t, const uint8_t *key, uint32_t size);
/* Insertion and removal in two steps, so that the leaf can be prefetched in between:
 * btree_find_path finds the path to the key's leaf, and the second step changes the tree. If other
 * changes have invalidated the path in between, the second step descends again. */
typedef struct {
    uint32_t shape;
    /* By level: the node and, for inner nodes, the index of the child on the path. */
    uint32_t node[BTREE_HEIGHT_MAX], child[BTREE_HEIGHT_MAX];
} btree_path;
void btree_find_path(const vel_btree *t, btree_path *w, const uint8_t *key, uint32_t size);
bool btree_insert_near(vel_btree *t, btree_path *w, const uint8_t *key, uint32_t size);
/* Returns false if the key was absent. Never fails. */
bool btree_remove_near(vel_btree *t, btree_path *w, const uint8_t *key, uint32_t size);
bool btree_remove(vel_btree *t, const uint8_t *key, uint32_t size);
bool btree_has(const vel_btree *t, const uint8_t *key, uint32_t size);

/* A position among the keys, valid until the tree changes. After a change, seek to the last key. */
typedef struct {
    const vel_btree *tree;
    const uint8_t *key;    /* after btree_next: the key, in `bytes` */
    uint32_t size;
    bool reverse;
    bool unloaded;         /* stopped at an unloaded range, not at the end */
    const uint8_t *from;   /* the seek key, owned by the caller */
    uint32_t from_size;
    uint32_t at;           /* slot in the leaf: the next key; in reverse, the last returned */
    uint32_t nodes[BTREE_HEIGHT_MAX], children[BTREE_HEIGHT_MAX];  /* the path, by level */
    uint8_t bytes[BTREE_KEY_MAX];
} btree_cursor;

/* Position a cursor. Forwards, btree_next starts at the smallest key >= `key` (size 0: the first
 * key). In reverse, it starts at the greatest key < `key` (NULL: the last key). */
void btree_seek(const vel_btree *t, btree_cursor *c, const uint8_t *key, uint32_t size,
                bool reverse);
/* Advance the cursor. Returns false at the end, or on reaching an unloaded range. */
bool btree_next(btree_cursor *c);

/* The number of keys in [from, to); `to` NULL: unbounded. Inner nodes store subtree counts, so this
 * takes a few microseconds for any range. If a bound falls in an unloaded range, half of that range
 * is counted, rounded up: see btree_bound_unloaded. */
uint64_t btree_count_range(const vel_btree *t, const uint8_t *from, uint32_t from_size,
                           const uint8_t *to, uint32_t to_size);
/* --- btree_unloaded.c ------------------------------------------------------------------------- */

/* An unloaded range: the keys k with low <= k < high. */
typedef struct {
    uint64_t count;
    uint32_t low_size, high_size;
    bool ends;               /* no upper bound: `high` is unused */
    uint8_t low[BTREE_KEY_MAX], high[BTREE_KEY_MAX];
} btree_unloaded;

/* Turn an empty tree into a single unloaded range of `count` keys. */
void btree_begin_unloaded(vel_btree *t, uint64_t count);
/* Open a fully unloaded tree that replaces `former` in its keyspace. Returns as btree_open. */
vel_status btree_open_unloaded(vel_btree *t, vel_slab *slab, const vel_btree *former,
                               uint64_t count);
/* Whether a key falls in an unloaded range. If so, the range is stored in *out. */
bool btree_find_unloaded(const vel_btree *t, const uint8_t *key, uint32_t size,
                         btree_unloaded *out);
/* Whether either bound falls in an unloaded range, which makes btree_count_range an estimate. */
bool btree_bound_unloaded(const vel_btree *t, const uint8_t *from, uint32_t from_size,
                          const uint8_t *to, uint32_t to_size);
/* Seek to the first unloaded range at or after a key. Returns false if there is none. */
bool btree_seek_unloaded(const vel_btree *t, btree_cursor *c, const uint8_t *key, uint32_t size);
/* Get the unloaded range at which a cursor has stopped, and a key in it. The cursor needs the keys
 * from that one on. In reverse it needs those before that key, or the last ones if *size is 0. */
void btree_cursor_unloaded(const btree_cursor *c, btree_unloaded *out, const uint8_t **key,
                           uint32_t *size);

/* A key range within an unloaded range, with all of its keys. */
typedef struct {
    const uint8_t *low, *high;  /* bounds, as in btree_unloaded */
    uint32_t low_size, high_size;
    uint64_t before;            /* keys of the unloaded range that sort before `low` */
    const uint8_t *keys;        /* in order, each a u32 size and the bytes */
    uint64_t count;
} btree_range;
/* Fault in a key range. The remainders of the unloaded range on both sides stay unloaded. Returns
 * VEL_OK, VEL_E_MEMORY_LIMIT or VEL_E_NOMEM. On failure some of the keys may have been loaded, and
 * the rest stay unloaded. */
vel_status btree_fill(vel_btree *t, const btree_unloaded *unloaded, const btree_range *range);

/* Check every invariant (tests, debug). Returns VEL_OK or VEL_E_CORRUPT with *why. */
vel_status btree_check(const vel_btree *t, const char **why);

#endif
