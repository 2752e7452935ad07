/* btree_check.c: see btree_check in btree.h. */
#include "heap/btree_node.h"

#define CHECK(condition, text)                                            \
    do {                                                                  \
        if (!(condition)) { *why = (text); return VEL_E_CORRUPT; }        \
    } while (0)

typedef struct {
    uint8_t bytes[BTREE_KEY_MAX];
    uint32_t size;
} bound;

typedef struct {
    const vel_btree *tree;
    uint64_t count, memory, unloaded_count;
    bound last;             /* the greatest key so far, in leaves and inner nodes */
    bool any;               /* `last` is set */
    bool separates;         /* `last` is a separator, so a leaf may start with an equal key */
} checker;

static vel_status key_check(checker *c, const btree_node *n, uint32_t i, const char **why) {
    bound key;
    key.size = node_key(n, i, key.bytes);
    if (c->any) {
        int order = bytes_order(c->last.bytes, c->last.size, key.bytes, key.size);
        CHECK(order < 0 || (order == 0 && c->separates && !n->level), "keys are out of order");
    }
    c->last = key;
    c->any = true;
    c->separates = n->level != 0;
    return VEL_OK;
}

static vel_status slots_check(const btree_node *n, const char **why) {
    uint32_t used = (uint32_t)sizeof *n + n->prefix_size, end = n->size - n->prefix_size;
    uint8_t key[BTREE_KEY_MAX];
    CHECK(n->heap >= sizeof *n + n->count * sizeof(node_slot) && n->heap <= end,
          "slots and heap overlap");
    for (uint32_t i = 0; i < n->count; i++) {
        uint32_t size = node_heap_size(n->level, node_suffix_size(n, i));
        CHECK(node_key_size(n, i) <= (n->size == SMALL_SIZE ? SMALL_KEY_MAX : BTREE_KEY_MAX),
              "a key is too large");
        uint32_t at = node_heap_at(n, i);
        CHECK(!size || (at >= n->heap && at + size <= end),
              "a key is outside the heap");
        used += (uint32_t)sizeof(node_slot) + size;
        bool equal;
        uint32_t found = node_find(n, key, node_key(n, i, key), &equal);
        CHECK(equal && found == i, "a search does not find a key at its position");
    }
    CHECK(used == n->used, "a node's bytes are miscounted");
    return VEL_OK;
}

static vel_status node_check(checker *c, uint32_t ref, uint32_t level, const char **why) {
    const btree_node *n = node_at(c->tree, ref);
    CHECK(n->level == level, "a node is on the wrong level");
    CHECK(n->size == BTREE_NODE_SIZE || (n->size == SMALL_SIZE && level <= 1),
          "a node's size is wrong");
    CHECK(n->count || level + 1 < c->tree->height || !level, "the root has one child");
    CHECK(n->count || level || c->tree->height == 1 || c->tree->began_unloaded, "a leaf is empty");
    CHECK(!n->unloaded || (!level && !n->count), "an unloaded range has keys");
    c->unloaded_count += n->unloaded;
    vel_status status = slots_check(n, why);
    c->memory += n->size;
    for (uint32_t i = 0; !status && i <= n->count; i++) {
        if (level) status = node_check(c, node_child(n, i), level - 1, why);
        if (!status && i < n->count) status = key_check(c, n, i, why);
    }
    if (!level) c->count += node_entries(n);
    else if (!status)
        CHECK(node_entries(n) == node_entries_of(c->tree, n, 0, n->count + 1u),
              "the keys below a node are miscounted");
    return status;
}

vel_status btree_check(const vel_btree *t, const char **why) {
    checker c = {.tree = t};
    CHECK(t->height >= 1 && t->height <= BTREE_HEIGHT_MAX, "the tree's height is wrong");
    vel_status status = node_check(&c, t->root, t->height - 1, why);
    if (status) return status;
    for (int large = 0; large < 2; large++) {
        uint32_t spares = 0;
        for (uint32_t ref = t->spares[large].first; ref && spares <= t->spares[large].count;
             spares++)
            ref = load_u32(node_at(t, ref));
        CHECK(spares == t->spares[large].count, "spare nodes are miscounted");
        c.memory += (uint64_t)spares * (large ? BTREE_NODE_SIZE : SMALL_SIZE);
    }
    CHECK(c.count == t->count, "keys are miscounted");
    CHECK(c.unloaded_count == t->unloaded_count, "unloaded ranges are miscounted");
    CHECK(c.memory == t->memory, "memory is miscounted");
    return VEL_OK;
}
