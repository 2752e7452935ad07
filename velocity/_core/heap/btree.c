/* btree.c: opening, reserving, inserting and removing. See btree.h. Changes within a page are in
 * btree_node.c, reads in btree_cursor.c. */
#include "heap/btree_node.h"

#define MERGE_DIVISOR 4u  /* try to merge a node that is less than 1/MERGE_DIVISOR full */

/* --- nodes ------------------------------------------------------------------------------------ */

#define SMALL_LEVELS 2u  /* number of bottom levels that have small nodes */

static const uint32_t sizes[] = {SMALL_SIZE, BTREE_NODE_SIZE};

static vel_status node_alloc(vel_btree *t, uint32_t size, uint32_t *out) {
    vel_ref ref;
    vel_status status = slab_alloc(t->slab, size, &ref);
    if (status) return status;
    vel_assert((ref & (((vel_ref)1 << NODE_REF_SHIFT) - 1)) == 0);
    *out = (uint32_t)(ref >> NODE_REF_SHIFT);
    atomic_set_relaxed(&t->memory, t->memory + size);
    return VEL_OK;
}

static void node_free(vel_btree *t, uint32_t ref, uint32_t size) {
    slab_free(t->slab, (vel_ref)ref << NODE_REF_SHIFT);
    atomic_set_relaxed(&t->memory, t->memory - size);
}

uint32_t btree_take(vel_btree *t, int kind) {
    uint32_t ref = t->spares[kind].first;
    vel_assert(ref);  /* the caller must have reserved it */
    t->spares[kind].first = load_u32(node_at(t, ref));
    t->spares[kind].count--;
    return ref;
}

static void spares_trim(vel_btree *t, int kind, uint32_t keep) {
    while (t->spares[kind].count > keep) node_free(t, btree_take(t, kind), sizes[kind]);
}

static vel_status spares_fill(vel_btree *t, int kind, uint32_t need) {
    uint32_t before = t->spares[kind].count, ref;
    while (t->spares[kind].count < need) {
        vel_status status = node_alloc(t, sizes[kind], &ref);
        if (status) {
            spares_trim(t, kind, before);
            return status;
        }
        store_u32(node_at(t, ref), t->spares[kind].first);
        t->spares[kind].first = ref;
        t->spares[kind].count++;
    }
    return VEL_OK;
}

vel_status btree_open(vel_btree *t, vel_slab *slab) {
    memset(t, 0, sizeof *t);
    t->slab = slab;
    vel_status status = node_alloc(t, SMALL_SIZE, &t->root);
    if (status) {
        memset(t, 0, sizeof *t);
        return status;
    }
    node_init(node_at(t, t->root), SMALL_SIZE, 0, NULL, 0);
    t->height = 1;
    return VEL_OK;
}

static void node_free_all(vel_btree *t, uint32_t ref) {
    const btree_node *n = node_at(t, ref);
    for (uint32_t child = 0; n->level && child <= n->count; child++)
        node_free_all(t, node_child(n, child));
    node_free(t, ref, n->size);
}

void btree_close(vel_btree *t) {
    if (!t->root) return;
    node_free_all(t, t->root);
    spares_trim(t, SMALL, 0);
    spares_trim(t, LARGE, 0);
    vel_assert(t->memory == 0);
    memset(t, 0, sizeof *t);
}

static uint32_t node_move(uint32_t ref, block_mover move, void *context) {
    return (uint32_t)(move(context, (vel_ref)ref << NODE_REF_SHIFT) >> NODE_REF_SHIFT);
}

static void children_move(vel_btree *t, btree_node *n, block_mover move, void *context) {
    for (uint32_t child = 0; n->level && child <= n->count; child++) {
        node_set_child(n, child, node_move(node_child(n, child), move, context));
        if (n->level > 1) children_move(t, node_at(t, node_child(n, child)), move, context);
    }
}

void btree_move(vel_btree *t, block_mover move, void *context) {
    t->root = node_move(t->root, move, context);
    children_move(t, node_at(t, t->root), move, context);
    for (int kind = SMALL; kind <= LARGE; kind++) {
        for (void *link = &t->spares[kind].first; load_u32(link); link = node_at(t, load_u32(link)))
            store_u32(link, node_move(load_u32(link), move, context));
    }
    t->shape++;
}

vel_status btree_reserve(vel_btree *t, size_t inserts) {
    /* One insert may split a node on each level and add a new root. The nodes of the two lowest
     * levels may be small, or may be enlarged first. */
    uint32_t one = t->height + 3, growth = 0, small = SMALL_LEVELS * (uint32_t)inserts;
    if (inserts == 1 && t->spares[SMALL].count == SMALL_LEVELS && t->spares[LARGE].count == one)
        return VEL_OK;
    for (size_t left = inserts; left > 1; left /= 2) growth++;
    if (inserts > UINT32_MAX / BTREE_HEIGHT_MAX) return VEL_E_NOMEM;
    if (one + growth > BTREE_HEIGHT_MAX) return VEL_E_NOMEM;
    uint32_t large = (uint32_t)inserts * one + growth * growth;
    spares_trim(t, SMALL, small ? small : SMALL_LEVELS);
    spares_trim(t, LARGE, large > one ? large : one);
    uint32_t before = t->spares[SMALL].count;
    vel_status status = spares_fill(t, SMALL, small);
    if (!status && (status = spares_fill(t, LARGE, large))) spares_trim(t, SMALL, before);
    return status;
}

/* --- inserting -------------------------------------------------------------------------------- */

VEL_INLINE uint32_t descend_path(const vel_btree *t, btree_path *w, const uint8_t *key,
                                 uint32_t size) {
    uint32_t ref = t->root;
    for (uint32_t level = t->height - 1; level; level--) {
        const btree_node *n = node_at(t, ref);
        w->node[level] = ref;
        w->child[level] = node_route(n, key, size);
        ref = node_enter(t, n, w->child[level], false);
    }
    w->shape = t->shape;
    return w->node[0] = ref;
}

uint32_t btree_path_to(const vel_btree *t, btree_path *w, const uint8_t *key, uint32_t size) {
    return descend_path(t, w, key, size);
}

void btree_find_path(const vel_btree *t, btree_path *w, const uint8_t *key, uint32_t size) {
    descend_path(t, w, key, size);
}

/* Add `by` to the subtree counts along a path, for a key inserted into or removed from its leaf. */
VEL_INLINE void count_above(const vel_btree *t, const btree_path *w, uint64_t by) {
    for (uint32_t level = 1; level < t->height; level++) {
        btree_node *n = node_at(t, w->node[level]);
        store_u64(n->below, load_u64(n->below) + by);
    }
}

/* Divide the subtree count of a split inner node between its two halves. */
static void split_count(const vel_btree *t, btree_node *left, btree_node *right, uint64_t all) {
    uint64_t entries = node_entries_of(t, right, 0, right->count + 1u);
    store_u64(right->below, entries);
    store_u64(left->below, all - entries);
}

/* Add a new root after the old one was split. */
static void root_push(vel_btree *t, const node_entry *up) {
    int kind = t->height == 1 && up->size <= SMALL_KEY_MAX ? SMALL : LARGE;
    uint32_t ref = btree_take(t, kind);
    btree_node *root = node_at(t, ref);
    node_init(root, sizes[kind], t->height, NULL, 0);
    root->first_child = t->root;
    node_insert(root, 0, up);
    store_u64(root->below, node_entries_of(t, root, 0, 2));
    t->root = ref;
    t->height++;
    vel_assert(t->height <= BTREE_HEIGHT_MAX);
}

void btree_exchange(vel_btree *t, btree_path *w, uint32_t level, uint32_t large) {
    uint32_t small = w->node[level];
    if (level + 1 == t->height) t->root = large;
    else node_set_child(node_at(t, w->node[level + 1]), w->child[level + 1], large);
    node_free(t, small, SMALL_SIZE);
    t->shape++;
    w->node[level] = large;
}

/* The path's node on a level, enlarged first if the new key is too long for a small node. */
VEL_INLINE btree_node *node_for(vel_btree *t, btree_path *w, uint32_t level, uint32_t key_size) {
    btree_node *n = node_at(t, w->node[level]);
    if (vel_likely(key_size <= SMALL_KEY_MAX || n->size != SMALL_SIZE)) return n;
    uint32_t large = btree_take(t, LARGE);
    node_enlarge(n, node_at(t, large));
    btree_exchange(t, w, level, large);
    return node_at(t, large);
}

/* Split the path's node on a level to insert an entry that does not fit. *up receives the separator
 * and the new right node; the separator's bytes are in up_key. */
static void split(vel_btree *t, btree_path *w, uint32_t level, uint32_t position,
                  const node_entry *entry, node_entry *up, uint8_t *up_key) {
    btree_node *left = node_at(t, w->node[level]);
    uint32_t right = btree_take(t, left->size == SMALL_SIZE ? SMALL : LARGE);
    uint64_t all = load_u64(left->below);
    node_split(left, node_at(t, right), position, entry, up, up_key);
    if (level) split_count(t, left, node_at(t, right), all);
    up->child = right;
}

void btree_link(vel_btree *t, btree_path *w, uint32_t level, node_entry right) {
    uint8_t keys[2][BTREE_KEY_MAX];
    t->shape++;
    for (level++; level < t->height; level++) {
        uint32_t position = w->child[level];
        if (node_insert(node_for(t, w, level, right.size), position, &right)) return;
        node_entry entry = right;
        split(t, w, level, position, &entry, &right, keys[level % 2]);
    }
    root_push(t, &right);
}

/* Count an insertion or removal and record it in the write buffer. Returns true. */
VEL_INLINE bool record_change(vel_btree *t, const uint8_t *key, uint32_t size, bool inserted) {
    t->count = inserted ? t->count + 1 : t->count - 1;
    if (t->write_buffer) write_buffer_add(t->write_buffer, t->keyspace, key, size, inserted);
    return true;
}

static bool change_unloaded(vel_btree *t, const btree_path *w, const uint8_t *key, uint32_t size,
                            bool inserted) {
    btree_node *unloaded = node_at(t, w->node[0]);
    uint64_t by = inserted ? 1 : UINT64_MAX;
    vel_assert(t->write_buffer && (inserted || node_entries(unloaded)));
    store_u64(unloaded->below, load_u64(unloaded->below) + by);
    count_above(t, w, by);
    return record_change(t, key, size, inserted);
}

bool btree_insert_near(vel_btree *t, btree_path *w, const uint8_t *key, uint32_t size) {
    bool equal;
    vel_assert(size <= BTREE_KEY_MAX);
    if (vel_unlikely(w->shape != t->shape)) descend_path(t, w, key, size);
    btree_node *leaf = node_at(t, w->node[0]);
    if (vel_unlikely(leaf->unloaded)) return change_unloaded(t, w, key, size, true);
    uint32_t position = node_find(leaf, key, size, &equal);
    if (equal) return false;
    leaf = node_for(t, w, 0, size);
    count_above(t, w, 1);
    node_entry entry = {key, size, 0};
    if (vel_unlikely(!node_insert(leaf, position, &entry))) {
        uint8_t up_key[BTREE_KEY_MAX];
        node_entry up;
        split(t, w, 0, position, &entry, &up, up_key);
        btree_link(t, w, 0, up);
    }
    return record_change(t, key, size, true);
}

bool btree_insert(vel_btree *t, const uint8_t *key, uint32_t size) {
    btree_path w;
    descend_path(t, &w, key, size);
    return btree_insert_near(t, &w, key, size);
}

bool btree_has(const vel_btree *t, const uint8_t *key, uint32_t size) {
    btree_path w;
    bool equal;
    const btree_node *leaf = node_at(t, descend_path(t, &w, key, size));
    vel_assert(!leaf->unloaded);
    node_find(leaf, key, size, &equal);
    return equal;
}

/* --- removing --------------------------------------------------------------------------------- */

/* Remove a child from its parent, along with the separator on its left (for the first child, the
 * one on its right). */
static void child_remove(btree_node *parent, uint32_t child) {
    if (child) {
        node_remove(parent, child - 1);
    } else {
        parent->first_child = node_child(parent, 1);
        node_remove(parent, 0);
    }
}

/* Try to merge the two children on either side of a separator. */
static bool children_merge(vel_btree *t, btree_node *parent, uint32_t key) {
    uint8_t bytes[BTREE_KEY_MAX];
    uint32_t ref = node_child(parent, key + 1);
    btree_node *left = node_at(t, node_child(parent, key));
    const btree_node *right = node_at(t, ref);
    /* Reject cheaply: a nearly empty leaf next to a full one gets here on every removal. */
    if (left->unloaded || right->unloaded || node_merge_fails(left, right)) return false;
    node_entry between = {bytes, node_key(parent, key, bytes), 0};
    if (!node_merge(left, right, &between)) return false;
    node_remove(parent, key);
    node_free(t, ref, right->size);
    return true;
}

/* Whether an unloaded range would inherit the key range of the path's leaf if that were freed. */
static bool falls_to_unloaded(const vel_btree *t, const btree_path *w) {
    uint32_t level = 1;
    while (level < t->height && !node_at(t, w->node[level])->count) level++;
    if (level == t->height) return false;
    uint32_t child = w->child[level];
    const btree_node *n = node_at(t, node_child(node_at(t, w->node[level]), child ? child - 1 : 1));
    while (n->level) n = node_at(t, node_child(n, child ? n->count : 0));
    return n->unloaded;
}

/* After a removal, merge the leaf and then its ancestors with a sibling if they underflow. An empty
 * leaf is kept if an unloaded range would inherit its key range: an unloaded range stands for all
 * keys on disk within its bounds, and the removed keys may still be there. */
static void rebalance(vel_btree *t, const btree_path *w) {
    bool empty = !node_at(t, w->node[0])->count;  /* the node has no key and no child */
    if (vel_unlikely(t->unloaded_count) && empty && falls_to_unloaded(t, w)) return;
    for (uint32_t level = 0; level + 1 < t->height; level++) {
        btree_node *n = node_at(t, w->node[level]), *parent = node_at(t, w->node[level + 1]);
        uint32_t child = w->child[level + 1];
        if (empty) {
            node_free(t, w->node[level], n->size);
            empty = !parent->count;
            if (!empty) child_remove(parent, child);
        } else if (n->used >= n->size / MERGE_DIVISOR ||
                   !((child < parent->count && children_merge(t, parent, child)) ||
                     (child && children_merge(t, parent, child - 1)))) {
            return;
        }
        t->shape++;
    }
}

bool btree_remove(vel_btree *t, const uint8_t *key, uint32_t size) {
    btree_path w;
    descend_path(t, &w, key, size);
    return btree_remove_near(t, &w, key, size);
}

bool btree_remove_near(vel_btree *t, btree_path *w, const uint8_t *key, uint32_t size) {
    bool equal;
    if (vel_unlikely(w->shape != t->shape)) descend_path(t, w, key, size);
    btree_node *leaf = node_at(t, w->node[0]);
    if (vel_unlikely(leaf->unloaded)) return change_unloaded(t, w, key, size, false);
    uint32_t position = node_find(leaf, key, size, &equal);
    if (!equal) return false;
    node_remove(leaf, position);
    count_above(t, w, UINT64_MAX);  /* -1 */
    if (!leaf->count || leaf->used < leaf->size / MERGE_DIVISOR) rebalance(t, w);
    while (t->height > 1 && !node_at(t, t->root)->count) {
        const btree_node *root = node_at(t, t->root);
        uint32_t ref = t->root;
        t->root = root->first_child;
        t->height--;
        node_free(t, ref, root->size);
    }
    return record_change(t, key, size, false);
}
