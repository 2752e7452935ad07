/* partition_evict.c: evicts cold documents from a hash table. See partition.h. */
#include "keydir/partition.h"

#define PREFETCH_BLOCKS 16u  /* prefetch distance */
#define TAG_BLOCKS_MAX 64u  /* a tag with more documents is not evicted */

static void mark_nonresident(vel_partitions *p, uint64_t partition) {
    if (partition_bit_is_set(p, partition)) return;
    atomic_set_release(&p->nonresident[partition / 64],
                       p->nonresident[partition / 64] | (uint64_t)1 << partition % 64);
    p->left++;
}

/* Create or split a table's partitions to suit its document count. */
static void refine_partitions(vel_collection *c) {
    vel_partitions *old = c->partitions;
    if (old && (old->count == 1u << PARTITION_BITS_MAX ||
                (uint64_t)old->count * 4 * PARTITION_DOCUMENTS >= c->documents))
        return;
    vel_partitions *p = partitions_new(c->documents);
    if (!p) return;
    for (uint32_t i = 0; old && i < p->count; i++)
        if (partition_bit_is_set(old, i >> (old->shift - p->shift))) mark_nonresident(p, i);
    p->coarser = old;
    atomic_set_release(&c->partitions, p);
}

/* The log address from which documents must not be evicted: a write that may be rolled back needs
 * its document in the table. */
static uint64_t eviction_limit(const vel_engine *e) {
    uint64_t durable = atomic_get_acquire(&e->log.durable_seq);
    if (e->keyspaces.no_evict_seq > durable) return 0;
    for (uint64_t i = 0; i < e->undo_count; i++)
        if (e->undo[i].seq > durable) return e->undo[i].address;
    return UINT64_MAX;
}

/* Evict all documents with a tag, or none. */
static void evict_tag(vel_engine *e, vel_collection *c, uint64_t hash, uint64_t limit,
                      epoch_group *left) {
    vel_ref refs[TAG_BLOCKS_MAX + 1];
    table_probe probe;
    uint32_t position, count = 0;
    table_probe_begin(&c->table, hash, &probe);
    for (; (refs[count] = table_probe_next(&probe, &position)); count++) {
        uint64_t header = block_header(slab_at(&e->slab, refs[count]));
        if (!(header & BLOCK_COLD) || (header & BLOCK_ADDRESS) >= limit) return;
        if (count == TAG_BLOCKS_MAX) return;
    }
    mark_nonresident(c->partitions, table_tag(hash) >> c->partitions->shift);
    for (uint32_t i = 0; i < count; i++) {
        table_remove(&c->table, hash, refs[i]);
        epoch_group_add(left, &e->limbo, &e->slab, refs[i]);
    }
}

void partitions_evict(vel_engine *e, vel_collection *c, uint64_t bytes) {
    engine_requires_lock(e);
    uint64_t *slots = malloc(TABLE_WALK_MIN * sizeof *slots);
    uint64_t limit = eviction_limit(e), before = c->table.used, passed = 0;
    epoch_group left;
    left.count = 0;
    refine_partitions(c);
    vel_partitions *p = c->partitions;
    seqlock_begin(&c->partition_seq);
    while (slots && p && passed < TABLE_TAGS &&
           (before - c->table.used) * COLD_ENTRY_BYTES < bytes) {
        bool done;
        uint64_t from = p->hand;
        size_t count = table_walk(&c->table, &p->hand, slots, TABLE_WALK_MIN, &done);
        passed += (p->hand >> 32) - (from >> 32);
        if (done) p->hand = 0;
        atomic_set_relaxed(&p->sparse, true);
        for (size_t i = 0; i < count; i++) {
            if (i + PREFETCH_BLOCKS < count)
                __builtin_prefetch(slab_at(&e->slab, table_slot_ref(slots[i + PREFETCH_BLOCKS])));
            evict_tag(e, c, slots[i], limit, &left);
        }
        for (size_t i = 0; i < count; i++) table_tighten(&c->table, slots[i]);
    }
    seqlock_end(&c->partition_seq);
    epoch_retire_group(&e->limbo, &e->slab, &left);
    free(slots);
}
