/* btree_cursor.c: ordered iteration and range counts. See btree.h. */
#include "heap/btree_node.h"

#define PREFETCH_DISTANCE 8u  /* prefetch distance, in node headers, while counting */

static void descend(btree_cursor *c, uint32_t level, uint32_t ref, bool last) {
    for (; level; level--) {
        const btree_node *n = node_at(c->tree, ref);
        c->nodes[level] = ref;
        c->children[level] = last ? n->count : 0;
        ref = node_enter(c->tree, n, c->children[level], true);
    }
    c->nodes[0] = ref;
    c->at = last ? node_at(c->tree, ref)->count : 0;
}

void btree_seek(const vel_btree *t, btree_cursor *c, const uint8_t *key, uint32_t size,
                bool reverse) {
    c->tree = t;
    c->key = NULL;
    c->size = 0;
    c->reverse = reverse;
    c->unloaded = false;
    c->from = key;
    c->from_size = key ? size : 0;
    if (!key || !size) {
        descend(c, t->height - 1, t->root, reverse && !key);
        return;
    }
    uint32_t ref = t->root;
    for (uint32_t level = t->height - 1; level; level--) {
        const btree_node *n = node_at(t, ref);
        c->nodes[level] = ref;
        c->children[level] = node_route(n, key, size);
        ref = node_enter(t, n, c->children[level], true);
    }
    bool equal;
    c->nodes[0] = ref;
    c->at = node_find(node_at(t, ref), key, size, &equal);
}

/* Move to the next leaf in the cursor's direction. Returns false at the end. */
static bool leaf_step(btree_cursor *c) {
    for (uint32_t level = 1; level < c->tree->height; level++) {
        const btree_node *n = node_at(c->tree, c->nodes[level]);
        if (c->children[level] == (c->reverse ? 0 : n->count)) continue;
        c->children[level] += c->reverse ? UINT32_MAX : 1;
        descend(c, level - 1, node_child(n, c->children[level]), c->reverse);
        return true;
    }
    return false;
}

bool btree_seek_unloaded(const vel_btree *t, btree_cursor *c, const uint8_t *key, uint32_t size) {
    if (!t->unloaded_count) return false;
    btree_seek(t, c, key, size, false);
    while (!(c->unloaded = node_at(t, c->nodes[0])->unloaded))
        if (!leaf_step(c)) return false;
    return true;
}

bool btree_next(btree_cursor *c) {
    const btree_node *leaf = node_at(c->tree, c->nodes[0]);
    while (c->at == (c->reverse ? 0 : leaf->count)) {
        c->unloaded = leaf->unloaded && !cursor_is_below(c);
        if (c->unloaded || !leaf_step(c)) return false;
        leaf = node_at(c->tree, c->nodes[0]);
    }
    uint32_t position = c->reverse ? --c->at : c->at++;
    c->key = c->bytes;
    c->size = node_key(leaf, position, c->bytes);
    return true;
}

/* --- counting --------------------------------------------------------------------------------- */

uint64_t node_entries_of(const vel_btree *t, const btree_node *n, uint32_t first, uint32_t end) {
    uint64_t entries = 0;
    for (uint32_t child = first; child < end; child++) {
        if (child + PREFETCH_DISTANCE < end)
            __builtin_prefetch(node_at(t, node_child(n, child + PREFETCH_DISTANCE)));
        entries += node_entries(node_at(t, node_child(n, child)));
    }
    return entries;
}

/* The number of keys left in the cursor's leaf in its direction. `unbounded`: neither bound of the
 * counted range is in the leaf. */
static uint64_t leaf_entries(const btree_cursor *c, bool unbounded) {
    const btree_node *leaf = node_at(c->tree, c->nodes[0]);
    if (vel_unlikely(leaf->unloaded))
        return unbounded ? node_entries(leaf) : (node_entries(leaf) + 1) / 2;
    return c->reverse ? c->at : leaf->count - c->at;
}

uint64_t btree_count_range(const vel_btree *t, const uint8_t *from, uint32_t from_size,
                           const uint8_t *to, uint32_t to_size) {
    btree_cursor a, b;
    if (to && bytes_order(from, from_size, to, to_size) >= 0) return 0;
    btree_seek(t, &a, from, from_size, false);
    btree_seek(t, &b, to, to_size, true);
    if (a.nodes[0] == b.nodes[0])
        return node_at(t, a.nodes[0])->unloaded ? leaf_entries(&a, !from_size && !to) : b.at - a.at;
    uint64_t count = leaf_entries(&a, !from_size) + leaf_entries(&b, !to);
    /* Ascend from both leaves to their common ancestor, then add its children between the paths. */
    uint32_t level = 1;
    for (; a.nodes[level] != b.nodes[level]; level++) {
        const btree_node *n = node_at(t, a.nodes[level]);
        count += node_entries_of(t, n, a.children[level] + 1, n->count + 1u);
        count += node_entries_of(t, node_at(t, b.nodes[level]), 0, b.children[level]);
    }
    return count + node_entries_of(t, node_at(t, a.nodes[level]), a.children[level] + 1,
                                   b.children[level]);
}
