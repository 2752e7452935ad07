/* check.c: see check.h. */
#include "lifecycle/check.h"

#include "index/index.h"
#include "keydir/partition.h"
#include "query/column_cache.h"

#ifdef VEL_DEBUG

#define CHECK(condition, text)                                            \
    do {                                                                  \
        if (!(condition)) { *why = (text); return VEL_E_CORRUPT; }        \
    } while (0)

/* Totals over all blocks in the hash tables. */
typedef struct {
    struct { uint64_t bytes, count; } *segments;  /* by position in the segment list */
    uint64_t block_bytes;      /* slab bytes of all blocks */
    uint64_t cached, cached_bytes;
    uint64_t expiring;
} totals;

static vel_status check_resident(const vel_engine *e, const vel_collection *c, vel_ref ref,
                                 const char **why) {
    const uint8_t *record = block_record(e, slab_at(&e->slab, ref));
    table_probe probe;
    uint32_t position;
    vel_ref found;
    CHECK(record_validate(record, record_size(record), why) == VEL_OK, *why);
    CHECK(!(record_flags(record) & RECORD_TOMBSTONE), "a hash table refers to a tombstone");
    table_probe_begin(&c->table, engine_hash(e, record_id(record), record_id_size(record)), &probe);
    while ((found = table_probe_next(&probe, &position)) && found != ref) {}
    CHECK(found, "a record is not in the table under its id");
    return VEL_OK;
}

static vel_status check_block(vel_engine *e, const vel_collection *c, uint64_t slot, totals *t,
                              const char **why) {
    vel_ref ref = table_slot_ref(slot);
    const uint8_t *block = slab_at(&e->slab, ref);
    uint64_t bytes = slab_block_size(&e->slab, ref);
    bool cold = block_is_cold(e, block);
    t->block_bytes += bytes;
    if (!cold) {
        vel_status status = check_resident(e, c, ref, why);
        if (status) return status;
        CHECK(!e->options.bounded || cache_has(e, c, slot),
              "a resident record is missing from the cache");
        t->expiring += record_expiry(block_record(e, block)) != 0;
        t->cached++;
        t->cached_bytes += bytes;
    }
    if (!e->directory) return VEL_OK;
    uint64_t header = block_header(block), address = header & BLOCK_ADDRESS;
    uint32_t position = log_position(e->log.map, address);
    const vel_segment *s = e->log.map->items[position].segment;
    CHECK(address > s->first && (s->kind == SEGMENT_SPARSE || address < s->first + s->tail / 8),
          "a block has an invalid log address");
    CHECK(cold || !(header & BLOCK_EXPIRES) == !record_expiry(block_record(e, block)),
          "a block's expiry flag does not match its record");
    if (cold && (header & BLOCK_EXPIRES)) t->expiring++;
    t->segments[position].bytes += block_bytes(header);
    t->segments[position].count++;
    return VEL_OK;
}

static vel_status check_collection(vel_engine *e, vel_collection *c, uint64_t *slots,
                                   totals *t, const char **why) {
    uint64_t cursor = 0;
    bool done = false;
    CHECK(c->documents == c->table.used, "documents are miscounted");
    uint64_t cached = t->cached;
    vel_status status = table_check(&c->table, why);
    while (!status && !done) {
        size_t count = table_walk(&c->table, &cursor, slots, TABLE_WALK_MIN, &done);
        for (size_t i = 0; i < count && !status; i++)
            status = check_block(e, c, slots[i], t, why);
    }
    CHECK(status || !e->options.bounded || c->cached == t->cached - cached,
          "a collection miscounts its records in the cache");
    if (!status && c->ids.root) status = btree_check(&c->ids, why);
    CHECK(status || !c->ids_complete || c->ids.count == c->table.used,
          "the id tree does not match the hash table");
    if (!status) status = column_cache_check(e, c, why);
    if (!status) status = index_check(e, c, why);
    /* This must come last, because the checks fault in the trees' unloaded ranges. */
    t->block_bytes += c->table.memory + index_memory(c);
    if (c->ids.slab == &e->slab) t->block_bytes += c->ids.memory;
    return status;
}

static vel_status check_totals(const vel_engine *e, const totals *t, const char **why) {
    uint64_t used = t->block_bytes + e->limbo.bytes + keyspaces_memtable_memory(&e->keyspaces) +
                    (e->cache.small.chunks + e->cache.main.chunks) * CACHE_CHUNK_SIZE;
    for (uint64_t i = 0; i < e->undo_count; i++)
        if (e->undo[i].old_ref) used += slab_block_size(&e->slab, e->undo[i].old_ref);
    CHECK(used == e->slab.used, "the slab has unreferenced blocks");
    CHECK(t->expiring == e->expiry.live, "documents that expire are miscounted");
    /* A read-only follower recounts when it has caught up. */
    bool counts = e->log.map && !(e->options.read_only && e->log.obsolete);
    for (uint32_t i = 0; counts && i < e->log.map->count; i++) {
        const vel_segment *s = e->log.map->items[i].segment;
        CHECK(t->segments[i].count == s->live_count, "live records are miscounted");
        CHECK(t->segments[i].bytes == s->live_bytes, "live bytes are miscounted");
    }
    if (!e->options.bounded) return VEL_OK;
    CHECK(t->cached == e->cache.small.count + e->cache.main.count &&
          t->cached_bytes == e->cache.small.bytes + e->cache.main.bytes,
          "records in the cache are miscounted");
    return VEL_OK;
}

/* Make all hash tables fully resident. Fails if the disk fails or close has discarded the runs. */
static bool fault_in_tables(vel_engine *e) {
    for (uint32_t i = 0; i < e->collection_count; i++) {
        vel_collection *c = e->collections[i];
        if (!c->partitions || !c->partitions->left || !c->table.directory) continue;
        if (!keyspaces_most_runs(&e->keyspaces) || partitions_fault_in_all(e, c, NULL))
            return false;
    }
    return true;
}

vel_status engine_check(vel_engine *e, const char **why) {
    engine_requires_lock(e);
    if (!fault_in_tables(e)) return VEL_OK;
    size_t segments = e->log.map ? e->log.map->count : 0;
    totals t = {.segments = calloc(segments + 1, sizeof *t.segments)};
    uint64_t *slots = malloc(TABLE_WALK_MIN * sizeof *slots);
    vel_status status = t.segments && slots ? slab_check(&e->slab, why) : VEL_E_NOMEM;
    for (uint32_t i = 0; i < e->collection_count && !status; i++) {
        vel_collection *c = e->collections[i];
        if (c->table.directory) status = check_collection(e, c, slots, &t, why);
    }
    if (!status) status = check_totals(e, &t, why);
    free(t.segments);
    free(slots);
    return status;
}

#endif
