/* btree_unloaded.c: key ranges that exist only on disk, and faulting them in. See btree.h.
 */
#include "heap/btree_node.h"

void btree_begin_unloaded(vel_btree *t, uint64_t count) {
    btree_node *root = node_at(t, t->root);
    vel_assert(t->height == 1 && !root->count);
    if (!count) return;
    root->unloaded = true;
    store_u64(root->below, count);
    t->count = count;
    t->unloaded_count = 1;
    t->began_unloaded = true;
}

vel_status btree_open_unloaded(vel_btree *t, vel_slab *slab, const vel_btree *former,
                               uint64_t count) {
    vel_status status = btree_open(t, slab);
    if (status) return status;
    btree_begin_unloaded(t, count);
    t->keyspace = former->keyspace;
    t->write_buffer = former->write_buffer;
    t->shape = former->shape + 1;  /* invalidates paths into the former tree */
    return VEL_OK;
}

/* The bounds of a leaf are the nearest separators on either side of its path. */
static void unloaded_of(const vel_btree *t, const uint32_t *nodes, const uint32_t *children,
                        btree_unloaded *out) {
    uint32_t level = 1;
    out->count = node_entries(node_at(t, nodes[0]));
    out->low_size = out->high_size = 0;
    while (level < t->height && !children[level]) level++;
    if (level < t->height)
        out->low_size = node_key(node_at(t, nodes[level]), children[level] - 1, out->low);
    level = 1;
    while (level < t->height && children[level] == node_at(t, nodes[level])->count) level++;
    out->ends = level == t->height;
    if (!out->ends) out->high_size = node_key(node_at(t, nodes[level]), children[level], out->high);
}

bool btree_find_unloaded(const vel_btree *t, const uint8_t *key, uint32_t size,
                         btree_unloaded *out) {
    btree_path w;
    if (vel_likely(!t->unloaded_count) || !node_at(t, btree_path_to(t, &w, key, size))->unloaded)
        return false;
    unloaded_of(t, w.node, w.child, out);
    return true;
}

bool btree_bound_unloaded(const vel_btree *t, const uint8_t *from, uint32_t from_size,
                          const uint8_t *to, uint32_t to_size) {
    btree_path w;
    return (from_size && node_at(t, btree_path_to(t, &w, from, from_size))->unloaded) ||
           (to && node_at(t, btree_path_to(t, &w, to, to_size))->unloaded);
}

bool cursor_is_below(const btree_cursor *c) {
    btree_unloaded unloaded;
    if (!c->reverse || !c->from_size) return false;
    unloaded_of(c->tree, c->nodes, c->children, &unloaded);
    return bytes_order(c->from, c->from_size, unloaded.low, unloaded.low_size) <= 0;
}

void btree_cursor_unloaded(const btree_cursor *c, btree_unloaded *out, const uint8_t **key,
                           uint32_t *size) {
    unloaded_of(c->tree, c->nodes, c->children, out);
    *key = c->from;
    *size = c->from_size;
    if (c->reverse && !out->ends &&
        (!c->from || bytes_order(c->from, c->from_size, out->high, out->high_size) > 0)) {
        *key = out->high;
        *size = out->high_size;
    } else if (!c->reverse &&
               bytes_order(c->from, c->from_size, out->low, out->low_size) < 0) {
        *key = out->low;
        *size = out->low_size;
    }
}

/* Split the unloaded range that contains `key` at that key. `left` of its keys are smaller. */
static vel_status unloaded_split(vel_btree *t, const uint8_t *key, uint32_t size, uint64_t left) {
    btree_path w;
    vel_status status = btree_reserve(t, 1);
    if (status) return status;
    btree_node *unloaded = node_at(t, btree_path_to(t, &w, key, size));
    uint32_t ref = btree_take(t, SMALL);
    btree_node *right = node_at(t, ref);
    vel_assert(unloaded->unloaded && left <= node_entries(unloaded));
    node_init(right, SMALL_SIZE, 0, NULL, 0);
    right->unloaded = true;
    store_u64(right->below, node_entries(unloaded) - left);
    store_u64(unloaded->below, left);
    t->unloaded_count++;
    btree_link(t, &w, 0, (node_entry){key, size, ref});
    return VEL_OK;
}

/* Replace the unloaded range that contains `key` with a leaf. */
static vel_status unloaded_replace(vel_btree *t, const uint8_t *key, uint32_t size,
                                   const btree_node *leaf) {
    btree_path w;
    vel_status status = leaf->size == SMALL_SIZE ? VEL_OK : btree_reserve(t, 1);
    if (status) return status;
    btree_node *unloaded = node_at(t, btree_path_to(t, &w, key, size));
    vel_assert(unloaded->unloaded && node_entries(unloaded) == leaf->count);
    if (leaf->size != SMALL_SIZE) {
        btree_exchange(t, &w, 0, btree_take(t, LARGE));
        unloaded = node_at(t, w.node[0]);
    }
    memcpy(unloaded, leaf, leaf->size);
    t->unloaded_count--;
    return VEL_OK;
}

/* Fill a leaf with as many of the keys as fit. Returns their number. */
static uint64_t leaf_make(btree_node *leaf, const uint8_t **keys, uint64_t count) {
    const uint8_t *at = *keys;
    uint32_t size = SMALL_SIZE;
    uint64_t n = 0;
    node_init(leaf, size, 0, NULL, 0);
    for (; n < count; n++) {
        node_entry entry = {at + 4, load_u32(at), 0};
        /* A key that is too long for a small node starts a new, large leaf. */
        if (entry.size > SMALL_KEY_MAX && size == SMALL_SIZE) {
            if (n) break;
            node_init(leaf, size = BTREE_NODE_SIZE, 0, NULL, 0);
        }
        if (!node_insert(leaf, (uint32_t)n, &entry)) break;
        at += 4 + entry.size;
    }
    *keys = at;
    return n;
}

/* The length of the shortest prefix of b that is greater than a. Requires: a < b. */
static uint32_t separator_size(const uint8_t *a, uint32_t a_size, const uint8_t *b) {
    uint32_t i = 0;
    while (i < a_size && a[i] == b[i]) i++;
    return i + 1;
}

vel_status btree_fill(vel_btree *t, const btree_unloaded *unloaded, const btree_range *range) {
    uint64_t scratch[BTREE_NODE_SIZE / sizeof(uint64_t)];
    btree_node *leaf = (btree_node *)(void *)scratch;
    const uint8_t *at = unloaded->low, *keys = range->keys;
    uint32_t size = unloaded->low_size;
    uint64_t left = range->count;
    vel_assert(range->before + range->count <= unloaded->count);
    vel_status status = VEL_OK;
    if (range->before) {
        status = unloaded_split(t, range->low, range->low_size, range->before);
        at = range->low;
        size = range->low_size;
    }
    if (!status && range->before + range->count < unloaded->count)
        status = unloaded_split(t, range->high, range->high_size, range->count);
    while (!status) {
        const uint8_t *last = keys;
        uint64_t made = leaf_make(leaf, &keys, left);
        vel_assert(made || !left);
        uint32_t next_size = 0;
        if ((left -= made)) {
            while (last + 4 + load_u32(last) != keys) last += 4 + load_u32(last);
            next_size = separator_size(last + 4, load_u32(last), keys + 4);
            status = unloaded_split(t, keys + 4, next_size, made);
        }
        if (!status) status = unloaded_replace(t, at, size, leaf);
        if (!left) break;
        at = keys + 4;
        size = next_size;
    }
    return status;
}
