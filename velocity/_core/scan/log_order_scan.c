/* log_order_scan.c: see log_order_scan.h. */
#include "scan/log_order_scan.h"

#include "db/work.h"
#include "keydir/partition.h"

/* A selection ends with the first chunk of marks that exceeds either. */
#define SELECTED_BYTES ((uint64_t)1 << 20)
#define SELECTED_RECORDS 2048u
#define PREFETCH_BLOCKS 16u  /* prefetch distance */

VEL_INLINE vel_status list_one(vel_buffer *listed, uint64_t tag, uint64_t value) {
    return buffer_append(listed, &(radix_item){tag, value}, sizeof(radix_item));
}

static vel_status list_table(const vel_engine *e, const vel_collection *c, uint64_t from,
                             uint64_t to, vel_buffer *listed) {
    uint64_t slots[TABLE_WALK_MIN], cursor = from << 32;
    vel_status status = VEL_OK;
    for (bool done; !status && cursor >> 32 < to;) {
        size_t count = partitions_walk(c, &cursor, to, slots, &done);
        for (size_t i = 0; i < count && !status; i++) {
            if (i + PREFETCH_BLOCKS < count)
                __builtin_prefetch(slab_at(&e->slab, table_slot_ref(slots[i + PREFETCH_BLOCKS])));
            vel_ref ref = table_slot_ref(slots[i]);
            const uint8_t *block = slab_at(&e->slab, ref);
            status = list_one(listed, slots[i] >> SLAB_REF_BITS,
                              block_is_cold(e, block) ? block_header(block) : ref);
        }
    }
    return status;
}

static vel_status list_runs(keydir_cursor *m, uint64_t from, uint64_t to, vel_buffer *listed) {
    vel_status status = keydir_skip(m, from);
    while (!status && m->tag < to) {
        status = keydir_check(m);
        if (!status) status = list_one(listed, m->tag, m->pointer | BLOCK_COLD);
        if (!status) status = keydir_next(m);
    }
    return status;
}

static vel_status list_range(vel_engine *e, const vel_collection *c, uint64_t from, uint64_t end,
                             vel_buffer *listed, vel_error *error) {
    keydir_cursor m = {.e = e, .c = c, .error = error};
    vel_status status = VEL_OK;
    listed->size = 0;
    for (uint64_t to; !status && from < end; from = to) {
        bool nonresident = partition_is_nonresident(c, table_hash(from));
        to = c->partitions ? partitions_alike_end(c->partitions, from, end, nonresident) : end;
        status = nonresident ? list_runs(&m, from, to, listed) : list_table(e, c, from, to, listed);
    }
    return keyspaces_repair(e, status, error);
}

vel_status log_scan_list(vel_engine *e, vel_collection *c, uint64_t *tag, uint64_t end,
                         uint64_t count, vel_buffer *listed, vel_error *error) {
    engine_requires_lock(e);
    uint64_t to = *tag + 1 + count * TABLE_TAGS / (c->documents + 1);
    vel_status status;
    if (to > end) to = end;
    while ((status = list_range(e, c, *tag, to, listed, error)) == VEL_BUSY) {}
    if (!status) *tag = to;
    return status;
}

vel_status log_scan_select(integer_set *marked, const read_sizes *sizes, vel_buffer *addresses) {
    uint64_t count = sizes->count ? SELECTED_BYTES / read_sizes_mean(sizes) : 0;
    if (count > SELECTED_RECORDS) count = SELECTED_RECORDS;
    vel_status status = VEL_OK;
    addresses->size = 0;
    while (!status && addresses->size <= count * sizeof(uint64_t))
        status = integer_set_read(marked, addresses);
    return status == VEL_END ? VEL_OK : status;
}

vel_status log_scan_read(vel_engine *e, const vel_collection *c, const vel_buffer *addresses,
                         read_sizes *sizes, logged_visit visit, void *context, vel_error *error) {
    uint64_t before = sizes->count;
    const uint64_t *all = (const uint64_t *)(const void *)addresses->data;
    vel_status status =
        read_sorted(e, all, addresses->size / sizeof *all, sizes, visit, context, error);
    work_examine(sizes->count - before);
    /* The segment files of a dropped collection may already be removed. */
    return status == VEL_E_CORRUPT && collection_dropped(c) ? VEL_NOT_FOUND : status;
}
