/* prune.c: see prune.h. */
#include "keydir/prune.h"

#include "db/catalog.h"
#include "keydir/partition.h"
#include "keydir/read.h"

static bool entry_is_current(void *context, const expiry_entry *entry) {
    vel_engine *e = context;
    vel_collection *c = catalog_by_id(e, entry->collection);
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    if (!c) return false;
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

void reap_prune(vel_engine *e) {
    engine_requires_lock(e);
    if (expiry_is_stale(&e->expiry)) expiry_filter(&e->expiry, entry_is_current, e);
}

/* An exact entry_is_current, which reads cold documents. An unreadable one counts as current. */
static bool entry_is_due(vel_engine *e, const expiry_entry *entry) {
    vel_collection *c = catalog_by_id(e, entry->collection);
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    bool due = false;
    if (!c) return false;
    if (partitions_fault_in(e, c, entry->hash, false, NULL)) return true;
    table_probe_begin(&c->table, entry->hash, &probe);
    while (!due && (ref = table_probe_next(&probe, &position))) {
        const uint8_t *block = slab_at(&e->slab, ref), *record;
        if (!(block_header(block) & BLOCK_EXPIRES)) continue;
        if (engine_read_block(e, block, &e->scratch, &record, NULL)) return true;
        due = record_expiry(record) == entry->expiry;
    }
    return due;
}

void reap_follow(vel_engine *e, int64_t now) {
    engine_requires_lock(e);
    expiry_entry entry;
    if (expiries_fault_in(e, now, NULL)) return;  /* the heap may be empty; retried later */
    while (engine_next_expiry(e) <= now && !entry_is_due(e, e->expiry.entries))
        expiry_pop(&e->expiry, now, &entry);
}

static uint64_t collect(vel_engine *e) {
    pthread_mutex_lock(&e->commit_lock);
    uint64_t left = epoch_collect(&e->limbo, &e->slab);
    pthread_mutex_unlock(&e->commit_lock);
    return left;
}

void engine_collect(vel_engine *e) {
    if (!collect(e)) return;
    epoch_wait();  /* for the readers that were pinned during the first attempt */
    collect(e);
}
