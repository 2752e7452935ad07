/* liveness.c: see liveness.h. */
#include "compaction/liveness.h"

#include "db/catalog.h"
#include "db/wake.h"
#include "keydir/partition.h"
#include "write/throttle.h"

#define BATCH_SIZE 256u  /* puts looked up per acquisition of commit_lock */

typedef struct { const vel_collection *c; uint64_t hash; } lookup;

/* Returns false if the put is dead. Requires: pinned, and space in both buffers. */
static bool add_put(liveness *l, lookup x, uint64_t address) {
    uint64_t seq = partitions_seq(x.c);
    if (!engine_find_address(l->e, x.c, x.hash, address)) {
        if (partitions_probe_complete(x.c, x.hash, seq, table_has_tag(&x.c->table, x.hash)))
            return false;
        radix_item item = {(uint64_t)x.c->id << 32 | table_tag(x.hash),
                           l->addresses.size / sizeof address};
        memcpy(l->unresolved.data + l->unresolved.size, &item, sizeof item);
        l->unresolved.size += sizeof item;
    }
    store_u64(l->addresses.data + l->addresses.size, address);
    l->addresses.size += sizeof address;
    return true;
}

static lookup prefetch_slot(vel_engine *e, const segment_op *op) {
    lookup x = {.c = op->kind == OP_PUT ? catalog_by_id(e, op->collection) : NULL};
    if (!x.c) return x;
    x.hash = engine_hash(e, record_id(op->payload), record_id_size(op->payload));
    table_prefetch(&x.c->table, x.hash);
    return x;
}

static void prefetch_block(const vel_engine *e, lookup x) {
    table_probe probe;
    uint32_t position;
    table_probe_begin(&x.c->table, x.hash, &probe);
    vel_ref ref = table_probe_next(&probe, &position);
    if (ref) __builtin_prefetch(slab_at(&e->slab, ref));
}

/* A lookup has two CPU cache misses. Those of a group overlap. */
vel_status liveness_add(liveness *l, const op_group *group, bool added[OP_GROUP_MAX]) {
    lookup all[OP_GROUP_MAX];
    if (buffer_reserve(&l->addresses, group->count * sizeof(uint64_t)) ||
        buffer_reserve(&l->unresolved, group->count * sizeof(radix_item)))
        return VEL_E_NOMEM;
    epoch_slot *slot = epoch_pin_take();
    for (uint32_t i = 0; i < group->count; i++) all[i] = prefetch_slot(l->e, &group->ops[i]);
    for (uint32_t i = 0; i < group->count; i++)
        if (all[i].c) prefetch_block(l->e, all[i]);
    for (uint32_t i = 0; i < group->count; i++)
        added[i] = all[i].c && add_put(l, all[i], group->addresses[i]);
    epoch_pin_give(slot);
    return VEL_OK;
}

/* Resolve the puts that share one tag. */
static vel_status resolve_tag(liveness *l, keydir_cursor *m, const radix_item *items,
                              size_t count) {
    const uint64_t found = (uint64_t)1 << 63, tag = (uint32_t)items->key, hash = table_hash(tag);
    uint64_t *addresses = (uint64_t *)(void *)l->addresses.data;
    bool nonresident = partition_is_nonresident(m->c, hash);
    vel_status status = nonresident ? keydir_skip(m, tag) : VEL_OK;
    while (nonresident && !status && m->tag == tag && !(status = keydir_check(m))) {
        for (size_t i = 0; i < count; i++) {
            uint64_t *address = &addresses[items[i].value];
            if (*address == (m->pointer & BLOCK_ADDRESS)) *address |= found;
        }
        status = keydir_next(m);
    }
    for (size_t i = 0; i < count; i++) {
        uint64_t *address = &addresses[items[i].value];
        bool live =
            nonresident ? *address & found : engine_find_address(l->e, m->c, hash, *address);
        *address = live || status ? *address & ~found : 0;
    }
    return status;
}

/* Resolve a batch of puts of one collection, starting at *at. */
static vel_status resolve_batch(liveness *l, const radix_item *items, size_t count, size_t *at,
                                vel_error *error) {
    uint32_t id = (uint32_t)(items[*at].key >> 32);
    vel_status status = VEL_OK;
    commit_lock_take(&l->e->commit_lock);
    keydir_cursor m = {.e = l->e, .c = catalog_by_id(l->e, id), .error = error};
    for (size_t end = *at + BATCH_SIZE; *at < end && *at < count && items[*at].key >> 32 == id;) {
        size_t next = *at;
        while (next < count && items[next].key == items[*at].key) next++;
        if ((status = resolve_tag(l, &m, items + *at, next - *at))) break;
        *at = next;
    }
    status = keyspaces_repair(l->e, status, error);
    commit_lock_release(&l->e->commit_lock);
    return status == VEL_BUSY ? VEL_OK : status;
}

vel_status liveness_resolve(liveness *l, vel_error *error) {
    size_t count = l->unresolved.size / sizeof(radix_item);
    vel_status status = buffer_reserve(&l->unresolved, l->unresolved.size);
    radix_item *items = (radix_item *)(void *)l->unresolved.data;
    if (!status && count) radix_sort(items, items + count, count);
    for (size_t at = 0; !status && at < count;) {
        if (at) background_yield();
        throttle_note_progress(l->e);
        status = resolve_batch(l, items, count, &at, error);
    }
    return status;
}

void liveness_free(liveness *l) {
    buffer_free(&l->addresses);
    buffer_free(&l->unresolved);
}
