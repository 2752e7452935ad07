/* index_grow.c: fills a new index concurrently with writers. See index_build.h.
 *
 * The index grows in tag order, by a few documents each time commit_lock is held. Writers maintain
 * it only for the documents that it already covers. Every insert or delete is therefore known to
 * take effect, and the tree can be evicted like any other.
 *
 * Cold documents are read ahead without the lock, one slice at a time. A log address is never
 * reused, so a copy is valid as long as the hash table has its address. */
#include "base/pace.h"
#include "checkpoint/bulk_load.h"
#include "checkpoint/checkpoint.h"
#include "checkpoint/index_build.h"
#include "db/wake.h"
#include "db/work.h"
#include "keydir/evict.h"
#include "keydir/partition.h"
#include "keydir/read.h"
#include "scan/log_order_scan.h"

#define SLICE_DOCUMENTS 32768u            /* documents read ahead at a time */
#define COPIED_MAX ((size_t)8 << 20)      /* bytes; further records are reread when indexed */
#define STEP_DOCUMENTS 128u               /* documents indexed per step, without writers */
#define STEP_BYTES ((size_t)8 << 20)      /* of records and entries; ends a step early */
#define PREFETCH_AHEAD 8u                 /* prefetch distance */

typedef struct {
    vel_engine *e;
    vel_index *ix;
    vel_log_scan log_scan;
    vel_buffer records;       /* records that were read ahead */
    vel_buffer addresses;     /* sorted radix_item: log address, and offset in `records` */
    vel_buffer cold;          /* a record that was not read ahead */
    index_keys keys;
    bulk_load entries;
    size_t step_bytes;        /* size of the records and entries of this step */
    vel_error *error;
} grower;

/* A log_scan_visit callback. */
static vel_status copy_cold(void *context, const uint8_t *record, uint64_t header) {
    grower *g = context;
    radix_item item = {header & BLOCK_ADDRESS, g->records.size};
    if (!(header & BLOCK_COLD) || g->records.size + record_size(record) > COPIED_MAX) return VEL_OK;
    if (buffer_reserve(&g->addresses, sizeof item)) return VEL_E_NOMEM;
    memcpy(g->addresses.data + g->addresses.size, &item, sizeof item);
    g->addresses.size += sizeof item;
    return record_append(&g->records, record);
}

static int compare_addresses(const void *a, const void *b) {
    const radix_item *x = a, *y = b;
    return (x->key > y->key) - (x->key < y->key);
}

static vel_status find_record(grower *g, const uint8_t *block, const uint8_t **record) {
    size_t count = block_is_cold(g->e, block) ? g->addresses.size / sizeof(radix_item) : 0;
    const radix_item key = {count ? block_header(block) & BLOCK_ADDRESS : 0, 0};
    const radix_item *copy =
        count ? bsearch(&key, g->addresses.data, count, sizeof key, compare_addresses) : NULL;
    if (copy) {
        *record = g->records.data + copy->value;
        return VEL_OK;
    }
    return engine_read_block(g->e, block, &g->cold, record, g->error);
}

static vel_status add_document(grower *g, uint64_t slot) {
    const uint8_t *record;
    vel_record r;
    vel_status status = find_record(g, slab_at(&g->e->slab, table_slot_ref(slot)), &record);
    if (status) return status;
    record_read(record, &r);
    g->step_bytes += record_size(record);
    status = index_keys_of(g->ix, r.body, r.body_size, &g->keys, g->error);
    if (status) return index_name_document(status, record, g->error);
    return bulk_load_add(&g->entries, g->ix, &g->keys, engine_hash(g->e, r.id, r.id_size));
}

/* Blind writes to an unloaded range require keyspaces.read (db/keyspaces.h). */
static vel_status allow_changes(grower *g) {
    btree_unloaded unloaded = {0};
    vel_status status = VEL_OK;
    while (!status && g->ix->tree.unloaded_count && !g->e->keyspaces.read)
        status = keyspaces_fault_in_some(g->e, &g->ix->tree, &g->ix->latch, &unloaded, g->error);
    return status == VEL_BUSY ? VEL_OK : status;  /* a rebuild leaves the tree resident */
}

/* Extend the index to cover the documents with tags below `end`. */
static vel_status cover(grower *g, uint64_t end) {
    engine_requires_lock(g->e);
    vel_index *ix = g->ix;
    uint64_t cursor = ix->covered << 32, *slots = g->log_scan.slots;
    bool done;
    vel_status status = allow_changes(g);
    while (!status && cursor >> 32 < end) {
        size_t count = partitions_walk(ix->collection, &cursor, end, slots, &done);
        work_examine(count);
        for (size_t i = 0; i < count && !status; i++) {
            if (i + PREFETCH_AHEAD < count)
                __builtin_prefetch(slab_at(&g->e->slab, table_slot_ref(slots[i + PREFETCH_AHEAD])));
            status = add_document(g, slots[i]);
        }
    }
    g->step_bytes += bulk_load_size(&g->entries);
    if (!status) status = bulk_load_insert(&g->entries, ix);
    if (!status) ix->covered = end;
    return status;
}

/* Cover more of the documents with tags below `end`. Sets *reached when all are covered. */
static vel_status step(grower *g, vel_pace *pace, uint64_t end, bool *reached) {
    vel_engine *e = g->e;
    vel_index *ix = g->ix;
    pthread_mutex_lock(&e->commit_lock);
    uint64_t documents = ix->collection->documents;
    uint64_t count = STEP_DOCUMENTS + pace_catch_up(pace, documents, PACE_GAIN);
    uint64_t tags = 1 + STEP_DOCUMENTS * TABLE_TAGS / (documents + 1);
    vel_status status = index_build_status(e, ix);
    g->step_bytes = 0;
    while (!status && !*reached && count >= STEP_DOCUMENTS && g->step_bytes < STEP_BYTES) {
        *reached = ix->covered + tags >= end;
        status = cover(g, *reached ? end : ix->covered + tags);
        count -= STEP_DOCUMENTS;
    }
    pace->backlog += count;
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
        g.records.size = g.addresses.size = 0;
        status = log_scan_next(&g.log_scan, SLICE_DOCUMENTS, copy_cold, &g);
        /* Making up for the inserts during the read-ahead would pause a light writer. */
        vel_pace pace = {.writes = collection_count(ix->collection)};
        for (bool reached = false; !status && !reached;)
            status = step(&g, &pace, log_scan_reached(&g.log_scan), &reached);
    }
    log_scan_close(&g.log_scan);
    buffer_free(&g.records);
    buffer_free(&g.addresses);
    buffer_free(&g.cold);
    index_keys_free(&g.keys);
    bulk_load_free(&g.entries);
    return status;
}
