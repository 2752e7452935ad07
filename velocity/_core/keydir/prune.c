/* prune.c: see prune.h. */
#include "keydir/prune.h"

#include "keydir/expiries.h"
#include "keydir/partition.h"
#include "keydir/read.h"

typedef struct { const vel_engine *e; const vel_collection *c; } owner;

static bool entry_is_current(void *context, const expiry_entry *entry) {
    const vel_engine *e = ((const owner *)context)->e;
    const vel_collection *c = ((const owner *)context)->c;
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    if (partition_is_nonresident(c, entry->hash)) return true;
    table_probe_begin(&c->table, entry->hash, &probe);
    while ((ref = table_probe_next(&probe, &position))) {
        const uint8_t *block = slab_at(&e->slab, ref);
        if (block_is_cold(e, block) ? (block_header(block) & BLOCK_EXPIRES) != 0
                                    : record_expiry(block_record(e, block)) == entry->expiry)
            return true;
    }
    return false;
}

void reap_prune(vel_engine *e, vel_collection *c) {
    engine_requires_lock(e);
    if (expiry_is_stale(c->expiry, c->documents < e->expiry.live ? c->documents : e->expiry.live))
        expiry_filter(c->expiry, entry_is_current, &(owner){e, c});
}

/* An exact entry_is_current, which reads cold documents. An unreadable one counts as current. */
static bool entry_is_due(vel_engine *e, vel_collection *c, expiry_entry entry) {
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    bool due = false;
    if (partitions_fault_in(e, c, entry.hash, false, NULL)) return true;
    table_probe_begin(&c->table, entry.hash, &probe);
    while (!due && (ref = table_probe_next(&probe, &position))) {
        const uint8_t *block = slab_at(&e->slab, ref), *record;
        if (!(block_header(block) & BLOCK_EXPIRES)) continue;
        if (engine_read_block(e, block, &e->scratch, &record, NULL)) return true;
        due = record_expiry(record) == entry.expiry;
    }
    return due;
}

void reap_follow(vel_engine *e, int64_t now) {
    engine_requires_lock(e);
    for (uint32_t i = 0; i < e->alive_count; i++) {
        vel_collection *c = e->alive[i];
        vel_expiry *x = c->expiry;
        /* After a failure the collection stays due, and the next call retries. */
        if (expiries_are_missing(c, now) && expiries_fault_in(e, c, NULL)) continue;
        while (x->count && expiry_first(x).expiry <= now && !entry_is_due(e, c, *x->entries))
            expiry_pop(x);
    }
    expiries_update_next(e);
}

static uint64_t collect(vel_engine *e) {
    commit_lock_take(&e->commit_lock);
    uint64_t left = epoch_collect(&e->limbo, &e->slab);
    commit_lock_release(&e->commit_lock);
    return left;
}

void engine_collect(vel_engine *e) {
    if (!collect(e)) return;
    epoch_wait();  /* for the readers that were pinned during the first attempt */
    collect(e);
}
