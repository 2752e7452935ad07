/* table_leaf.h: leaf metadata. Private to table.c, table_grow.c and table_check.c.
 *
 * Every leaf has a table_leaf, a small slab block for writers. All directory entries of the leaf's
 * range refer to it. A leaf of local depth k covers the 2^(depth - k) directory entries that share
 * the top k bits of the tag.
 */
#ifndef VEL_TABLE_LEAF_H
#define VEL_TABLE_LEAF_H

#include "heap/table.h"

typedef struct {
    vel_ref block;     /* the slots */
    uint32_t used;     /* slots that refer to a block */
    uint32_t deleted;  /* slots that hold TABLE_DELETED */
    uint32_t pending;  /* nonzero only inside table_reserve */
    uint8_t depth;     /* local depth: how many top bits of the tag all entries share */
    uint8_t log2;      /* log2 of the number of slots */
    uint16_t _pad;
} table_leaf;

#define TABLE_LOG2_MIN 3
#define TABLE_LOG2_SPLIT 12  /* log2 of TABLE_LEAF_SLOTS_MAX */

VEL_INLINE uint64_t leaf_slot_count(unsigned log2) { return (uint64_t)1 << log2; }
/* How many slots of a leaf may be used or deleted: 85 %. At least one stays EMPTY. */
VEL_INLINE uint64_t leaf_limit(unsigned log2) { return leaf_slot_count(log2) * 85 / 100; }

VEL_INLINE uint64_t directory_size(const table_directory *d) { return (uint64_t)1 << d->depth; }
VEL_INLINE uint64_t directory_bytes(unsigned depth) {
    return sizeof(table_directory) + sizeof(table_entry) * ((uint64_t)1 << depth);
}
VEL_INLINE uint64_t directory_at(const table_directory *d, uint64_t tag) {
    return tag >> (TABLE_TAG_BITS - d->depth);
}
VEL_INLINE table_leaf *leaf_of(const vel_table *t, uint64_t tag) {
    table_directory *d = t->directory;
    return (table_leaf *)(void *)slab_at(t->slab, d->entries[directory_at(d, tag)].leaf);
}
VEL_INLINE uint64_t *leaf_slots(const vel_table *t, const table_leaf *leaf) {
    return (uint64_t *)(void *)slab_at(t->slab, leaf->block);
}

/* Allocate and free slab blocks that are accounted in t->memory. New slots are EMPTY. */
vel_status table_block_new(vel_table *t, uint64_t size, vel_ref *out);
void table_block_free(vel_table *t, vel_ref ref);
vel_status table_slots_new(vel_table *t, unsigned log2, vel_ref *out);

/* Rebuild the leaf of `tag` with 2^log2 slots, without DELETED. On failure nothing has changed. */
vel_status table_leaf_resize(vel_table *t, uint64_t tag, unsigned log2);
/* The smallest leaf that may hold `count` entries, as log2 of its slots. */
unsigned table_log2_for(uint64_t count);

#endif
