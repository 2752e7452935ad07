/* index_grow.c: fills a new index while others write. See index_build.h.
 *
 * The index grows in the order of tags, a few documents under each hold of commit_lock. Writers
 * maintain it only for the documents that it covers. So each change is sure to change something,
 * and the tree may leave memory like any other.
 *
 * Documents on disk are read ahead without the lock, a slice at a time. A place in the log is never
 * used again, so the copy holds as long as the table names its place. */
#include "checkpoint/bulk_load.h"
#include "checkpoint/checkpoint.h"
#include "checkpoint/index_build.h"
#include "db/wake.h"
#include "keydir/evict.h"
#include "keydir/partition.h"
#include "keydir/read.h"
#include "scan/log_order_scan.h"

#define SLICE_DOCUMENTS 32768u            /* are read ahead together */
#define COPIED_MAX ((size_t)8 << 20)      /* bytes; further records are read again in their turn */
#define STEP_DOCUMENTS 128u               /* are indexed under one hold of commit_lock */
#define BLOCKS_AHEAD 8u                   /* are being fetched while one is indexed */

typedef struct {
    vel_engine *e;
    vel_index *ix;
    vel_log_scan log_scan;
    vel_buffer records;       /* that were read ahead */
    vel_buffer places;        /* radix_item: location, and offset in `records`; in order */
    vel_buffer cold;          /* a record that is read in its turn */
    index_keys keys;
    bulk_load entries;
    vel_error *error;
} grower;

/* log_scan_visit */
static vel_status copy_cold(void *context, const uint8_t *record, uint64_t header) {
    grower *g = context;
    radix_item place = {header & BLOCK_ADDRESS, g->records.size};
    if (!(header & BLOCK_COLD) || g->records.size + record_size(record) > COPIED_MAX) return VEL_OK;
    if (buffer_reserve(&g->places, sizeof place)) return VEL_E_NOMEM;
    memcpy(g->places.data + g->places.size, &place, sizeof place);
    g->places.size += sizeof place;
    return record_append(&g->records, record);
}

static int compare_places(const void *a, const void *b) {
    const radix_item *x = a, *y = b;
    return (x->key > y->key) - (x->key < y->key);
}

static vel_status find_record(grower *g, const uint8_t *block, const uint8_t **record) {
    size_t count = block_is_cold(g->e, block) ? g->places.size / sizeof(radix_item) : 0;
    const radix_item sought = {count ? block_header(block) & BLOCK_ADDRESS : 0, 0};
    const radix_item *copy =
        count ? bsearch(&sought, g->places.data, count, sizeof sought, compare_places) : NULL;
    if (copy) {
        *record = g->records.data + copy->value;
        return VEL_OK;
    }
    return engine_read_block(g->e, block, &g->cold, record, g->error);
}

static vel_status gather_document(grower *g, uint64_t slot) {
    const uint8_t *record;
    vel_record r;
    vel_status status = find_record(g, slab_at(&g->e->slab, table_slot_ref(slot)), &record);
    if (status) return status;
    record_read(record, &r);
    status = index_keys_of(g->ix, r.body, r.body_size, &g->keys, g->error);
    if (status) return index_name_document(status, record, g->error);
    return bulk_load_add(&g->entries, g->ix, &g->keys, engine_hash(g->e, r.id, r.id_size));
}

/* A gap changes blindly only while the journal is read (db/keyspaces.h). */
static vel_status allow_changes(grower *g) {
    btree_unloaded unloaded = {0};
    vel_status status = VEL_OK;
    while (!status && g->ix->tree.unloaded_count && !g->e->keyspaces.read)
        status = keyspaces_fault_in_some(g->e, &g->ix->tree, &g->ix->latch, &unloaded, g->error);
    return status == VEL_BUSY ? VEL_OK : status;  /* after damage the tree has all */
}

/* Let the index cover the documents below a tag. */
static vel_status cover(grower *g, uint64_t end) {
    engine_requires_lock(g->e);
    vel_index *ix = g->ix;
    uint64_t cursor = ix->covered << 32, *slots = g->log_scan.slots;
    bool done;
    vel_status status = allow_changes(g);
    while (!status && cursor >> 32 < end) {
        size_t count = partitions_walk(ix->collection, &cursor, end, slots, &done);
        for (size_t i = 0; i < count && !status; i++) {
            if (i + BLOCKS_AHEAD < count)
                __builtin_prefetch(slab_at(&g->e->slab, table_slot_ref(slots[i + BLOCKS_AHEAD])));
            status = gather_document(g, slots[i]);
        }
    }
    if (!status) status = bulk_load_insert(&g->entries, ix);
    if (!status) ix->covered = end;
    return status;
}

/* Cover some more of the documents below the tag `end`. *reached: these were all. */
static vel_status step(grower *g, uint64_t end, bool *reached) {
    vel_engine *e = g->e;
    vel_index *ix = g->ix;
    pthread_mutex_lock(&e->commit_lock);
    uint64_t next = ix->covered + 1 + STEP_DOCUMENTS * TABLE_TAGS / (ix->collection->documents + 1);
    *reached = next >= end;
    vel_status status = index_build_status(e, ix);
    if (!status) status = cover(g, *reached ? end : next);
    checkpoint_relieve_stall(e);
    evict_if_needed(e);
    pthread_mutex_unlock(&e->commit_lock);
    if (checkpoint_buffer_full(e)) background_wake_checkpointer(e);
    if (atomic_get_relaxed(&e->has_cold)) background_yield();
    return status;
}

vel_status index_grow(vel_engine *e, vel_index *ix, vel_error *error) {
    grower g = {.e = e, .ix = ix, .error = error};
    index_keys_open(&g.keys);
    vel_status status = log_scan_open(&g.log_scan, e, ix->collection, false, error);
    while (!status && !g.log_scan.done) {
        g.records.size = g.places.size = 0;
        status = log_scan_next(&g.log_scan, SLICE_DOCUMENTS, copy_cold, &g);
        for (bool reached = false; !status && !reached;)
            status = step(&g, log_scan_reached(&g.log_scan), &reached);
    }
    log_scan_close(&g.log_scan);
    buffer_free(&g.records);
    buffer_free(&g.places);
    buffer_free(&g.cold);
    index_keys_free(&g.keys);
    bulk_load_free(&g.entries);
    return status;
}
