/* liveness.c: see liveness.h. */
#include "compaction/liveness.h"

#include "db/catalog.h"
#include "db/wake.h"
#include "keydir/partition.h"

#define BATCH_SIZE 256u  /* puts looked up per acquisition of commit_lock */

vel_status liveness_add(liveness *l, const vel_collection *c, uint64_t hash, uint64_t address) {
    radix_item item = {(uint64_t)c->id << 32 | table_tag(hash), l->addresses.size / sizeof address};
    if (buffer_reserve(&l->addresses, sizeof address) ||
        buffer_reserve(&l->unresolved, sizeof item))
        return VEL_E_NOMEM;
    epoch_slot *slot = epoch_pin_take();
    uint64_t seq = partitions_seq(c);
    if (!engine_find_address(l->e, c, hash, address)) {
        if (partitions_probe_complete(c, hash, seq, table_has_tag(&c->table, hash))) {
            address = 0;
        } else {
            memcpy(l->unresolved.data + l->unresolved.size, &item, sizeof item);
            l->unresolved.size += sizeof item;
        }
    }
    epoch_pin_give(slot);
    store_u64(l->addresses.data + l->addresses.size, address);
    l->addresses.size += sizeof address;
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
    pthread_mutex_lock(&l->e->commit_lock);
    keydir_cursor m = {.e = l->e, .c = catalog_by_id(l->e, id), .error = error};
    for (size_t end = *at + BATCH_SIZE; *at < end && *at < count && items[*at].key >> 32 == id;) {
        size_t next = *at;
        while (next < count && items[next].key == items[*at].key) next++;
        if ((status = resolve_tag(l, &m, items + *at, next - *at))) break;
        *at = next;
    }
    status = keyspaces_repair(l->e, status, error);
    pthread_mutex_unlock(&l->e->commit_lock);
    return status == VEL_BUSY ? VEL_OK : status;
}

vel_status liveness_resolve(liveness *l, vel_error *error) {
    size_t count = l->unresolved.size / sizeof(radix_item);
    vel_status status = buffer_reserve(&l->unresolved, l->unresolved.size);
    radix_item *items = (radix_item *)(void *)l->unresolved.data;
    if (!status && count) radix_sort(items, items + count, count);
    for (size_t at = 0; !status && at < count;) {
        if (at) background_yield();
        status = resolve_batch(l, items, count, &at, error);
    }
    return status;
}

void liveness_free(liveness *l) {
    buffer_free(&l->addresses);
    buffer_free(&l->unresolved);
}
