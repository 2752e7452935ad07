/* btree.h: an ordered set of byte strings: a B+ tree of slotted pages with prefix truncation and
 * key heads (Graefe 2011, "Modern B-Tree Techniques").
 *
 * Nodes are blocks of a slab; btree_node.h has their layout. Leaves and the nodes above them have 2
 * KiB, or 4 KiB when they hold long keys. All other nodes have 4 KiB. The tree has no values: an
 * index appends the document's hash to each key, so keys are distinct. Keys are in the order of
 * memcmp, and a prefix comes before longer keys that start with it.
 *
 * A full node is split into halves of equal bytes. When keys arrive in ascending or descending
 * order, or nearly so, the node is split at the newest key instead, which leaves full nodes behind.
 * A node that is less than a quarter full is merged with a neighbour if both together fill at most
 * three quarters. An empty node is freed at once.
 *
 * Some keys may be on disk only. A gap is a leaf that stands for all keys of its range and knows
 * how many they are (btree_unloaded.c). A caller that needs them brings a part of the gap into
 * memory with btree_fill. A change of a gap is *blind*: the gap counts it and the journal gets it.
 * So the caller must know that an inserted key was absent, and that a removed key was present.
 * btree_has requires that the key's leaf is no gap.
 *
 * Threads: the tree locks nothing. Functions that take a const tree may run beside one another. The
 * others require the slab's commit lock, and that nobody else is inside.
 */
#ifndef VEL_BTREE_H
#define VEL_BTREE_H

#include "base/base.h"
#include "heap/slab.h"
#include "heap/write_buffer.h"

#define BTREE_KEY_MAX 1100u   /* bytes; three such keys always fit a node */
#define BTREE_HEIGHT_MAX 28   /* levels; enough, as a slab has at most 2^27 blocks */
#define BTREE_NODE_SIZE 4096u /* bytes of a large node */

typedef struct {
    vel_slab *slab;
    uint64_t count;        /* keys; changed under the commit lock, read relaxed */
    uint64_t memory;       /* bytes of nodes, reserved ones included; likewise */
    uint32_t root;         /* btree_node.h: node_at */
    uint32_t height;       /* levels, 1: the root is a leaf */
    struct {
        uint32_t first, count;  /* nodes for reserved inserts, linked through themselves */
    } spares[2];           /* small leaves; large nodes */
    uint32_t shape;        /* changes with every split, merge and freed node */
    uint32_t unloaded_count;         /* leaves that are gaps */
    bool began_unloaded;     /* some of its leaves may be empty */
    uint32_t keyspace;        /* its number in the journal */
    vel_write_buffer *write_buffer;  /* gets every change; NULL: none does */
} vel_btree;
VEL_INLINE uint32_t btree_spares(const vel_btree *t) {
    return t->spares[0].count + t->spares[1].count;
}

/* An empty tree. Returns VEL_OK, VEL_E_MEMORY_LIMIT or VEL_E_NOMEM; then *t is zeroed, which
 * btree_close accepts. */
vel_status btree_open(vel_btree *t, vel_slab *slab);
/* Free all nodes. */
void btree_close(vel_btree *t);
/* Call `move` for the block of each node. */
void btree_move(vel_btree *t, block_mover move, void *context);

/* Make sure that the next `inserts` btree_insert calls cannot fail, whatever their keys are, also
 * with removals in between. This reserves a node per level for each insert. For many inserts it is
 * better to make them early, one by one, and to remove the keys again if something else fails. Each
 * call first drops what an earlier call reserved and nobody used; `inserts` 0 does only that.
 * Returns VEL_OK, VEL_E_MEMORY_LIMIT or VEL_E_NOMEM. After a failure nothing is reserved and the
 * tree is as it was. It may run beside functions that take a const tree: it changes only the spare
 * nodes and `memory`, and those functions read neither. */
vel_status btree_reserve(vel_btree *t, size_t inserts);
/* Returns false when the key was there. Requires: reserved; size <= BTREE_KEY_MAX. */
bool btree_insert(vel_btree *t, const uint8_t *key, uint32_t size);
/* Insertion and removal in two steps, so that the leaf can be fetched in between: btree_find_path
 * finds the way to the key's place, the second step changes the tree. If other changes have made
 * the way wrong meanwhile, the second step finds it again. */
typedef struct {
    uint32_t shape;
    /* By level: the node, and in inner ones the child that was taken. */
    uint32_t node[BTREE_HEIGHT_MAX], child[BTREE_HEIGHT_MAX];
} btree_path;
void btree_find_path(const vel_btree *t, btree_path *w, const uint8_t *key, uint32_t size);
bool btree_insert_near(vel_btree *t, btree_path *w, const uint8_t *key, uint32_t size);
/* Returns false when the key was not there. Never fails. */
bool btree_remove_near(vel_btree *t, btree_path *w, const uint8_t *key, uint32_t size);
bool btree_remove(vel_btree *t, const uint8_t *key, uint32_t size);
bool btree_has(const vel_btree *t, const uint8_t *key, uint32_t size);

/* A position among the keys, valid until the tree changes. Then seek again by the last key. */
typedef struct {
    const vel_btree *tree;
    const uint8_t *key;    /* after btree_next: the key, in `bytes` */
    uint32_t size;
    bool reverse;
    bool unloaded;              /* it has stopped before a gap, and not at the end */
    const uint8_t *from;   /* where it was sought: the caller's */
    uint32_t from_size;
    uint32_t at;           /* in the leaf: forwards the next to give, in reverse the last given */
    uint32_t nodes[BTREE_HEIGHT_MAX], children[BTREE_HEIGHT_MAX];  /* the way down, by level */
    uint8_t bytes[BTREE_KEY_MAX];
} btree_cursor;

/* Forwards, btree_next starts with the smallest key that is not less than `key` (size 0: with the
 * first key of all). In reverse, it starts with the greatest key less than `key` (NULL: with the
 * last key of all). */
void btree_seek(const vel_btree *t, btree_cursor *c, const uint8_t *key, uint32_t size,
                bool reverse);
/* Returns false at the end, or before a gap. */
bool btree_next(btree_cursor *c);

/* How many keys are in [from, to); `to` NULL: no end. Inner nodes count the keys below them, so
 * this takes some microseconds, however many there are. If a bound lies in a gap, half of that gap
 * counts, rounded up: see btree_bound_unloaded. */
uint64_t btree_count_range(const vel_btree *t, const uint8_t *from, uint32_t from_size,
                           const uint8_t *to, uint32_t to_size);
/* --- btree_unloaded.c ------------------------------------------------------------------------- */

/* A gap: its keys k are low <= k < high. */
typedef struct {
    uint64_t count;
    uint32_t low_size, high_size;
    bool ends;               /* there is no `high`: it goes to the end */
    uint8_t low[BTREE_KEY_MAX], high[BTREE_KEY_MAX];
} btree_unloaded;

/* Make an empty tree one gap of `count` keys. */
void btree_begin_unloaded(vel_btree *t, uint64_t count);
/* Open such a tree in the key space of another one, to replace it. As btree_open. */
vel_status btree_open_unloaded(vel_btree *t, vel_slab *slab, const vel_btree *former,
                               uint64_t count);
/* Whether a key belongs to a gap, which *out then gets. */
bool btree_find_unloaded(const vel_btree *t, const uint8_t *key, uint32_t size,
                         btree_unloaded *out);
/* Whether a bound of a range lies in a gap: then btree_count_range only estimates. */
bool btree_bound_unloaded(const vel_btree *t, const uint8_t *from, uint32_t from_size,
                          const uint8_t *to, uint32_t to_size);
/* Go to the first gap from a key on; false: there is none. */
bool btree_seek_unloaded(const vel_btree *t, btree_cursor *c, const uint8_t *key, uint32_t size);
/* Get the gap that a cursor has stopped before, and a key in it. The cursor needs the keys from
 * that one on. In reverse it needs those before that key, or the last ones if its size is 0. */
void btree_cursor_unloaded(const btree_cursor *c, btree_unloaded *out, const uint8_t **key,
                           uint32_t *size);

/* All keys of a part of a gap. */
typedef struct {
    const uint8_t *low, *high;  /* its bounds, as those of a gap */
    uint32_t low_size, high_size;
    uint64_t before;            /* keys of the gap that lie before the part */
    const uint8_t *keys;        /* in order, each a u32 size and the bytes */
    uint64_t count;
} btree_range;
/* Bring the part into memory. What is left of the gap before and behind it are gaps. Returns
 * VEL_OK; VEL_E_MEMORY_LIMIT or VEL_E_NOMEM: then some of its keys may have come, and the rest is a
 * gap. */
vel_status btree_fill(vel_btree *t, const btree_unloaded *unloaded, const btree_range *range);

/* Check every invariant (tests, debug). Returns VEL_OK or VEL_E_CORRUPT with *why. */
vel_status btree_check(const vel_btree *t, const char **why);

#endif
