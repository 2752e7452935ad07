/* hot_set_load.c: loads the listed documents into the cache. See hot_set.h.
 *
 * A batch holds documents of one collection and one heat. They are first looked up in tag order, so
 * that they share pages of the keydir, and then read in log order.
 */
#include "checkpoint/hot_set.h"

#include "checkpoint/hot_set_file.h"
#include "db/catalog.h"
#include "db/wake.h"
#include "keydir/evict.h"
#include "keydir/prefetch.h"
#include "keydir/read.h"
#include "keydir/read_sorted.h"

#define BATCH_MAX ((uint64_t)1 << 17)      /* documents; sorting them takes 4 MiB */
#define LOOKUP_STEP 128u                   /* tags per acquisition of commit_lock */
#define READ_STEP 64u                      /* documents per pin and acquisition of commit_lock */
#define READ_STEP_BYTES ((uint64_t)256 << 10)

/* The functions that return a status return VEL_OK, or the reason to stop: VEL_END if the cache is
 * full, VEL_E_CLOSED, or a lack of memory. They skip documents that cannot be read. */
typedef struct {
    vel_engine *e;
    vel_collection *c;   /* of the batch */
    unsigned heat;       /* likewise */
    vel_buffer batch;    /* radix_item: log address and hash */
    uint64_t bytes;      /* of its records */
    vel_buffer spare;    /* for sorting */
    vel_buffer records;  /* of one step, each after its header */
} loader;

static size_t batch_count(const loader *l) { return l->batch.size / sizeof(radix_item); }

static vel_status check_closing(const loader *l) {
    return atomic_get_relaxed(&l->e->closing) ? VEL_E_CLOSED : VEL_OK;
}

/* --- reading a batch -------------------------------------------------------------------------- */

/* A logged_visit callback. */
static vel_status keep_record(void *context, const uint8_t *record, uint64_t header) {
    loader *l = context;
    vel_status status = check_closing(l);
    if (status || engine_is_expired(l->e, record_expiry(record))) return status;
    status = buffer_reserve(&l->records, sizeof header + vel_align8(record_size(record)));
    if (!status) status = buffer_append(&l->records, &header, sizeof header);
    return status ? status : record_append(&l->records, record);
}

/* Read the first few documents that are still cold and unchanged into `records`. Returns the number
 * of items that it has passed. */
static size_t read_step(loader *l, const radix_item *items, size_t count) {
    vel_engine *e = l->e;
    uint64_t addresses[READ_STEP];
    read_sizes sizes = {0};
    size_t passed = 0;
    l->records.size = 0;
    epoch_slot *pin = epoch_pin_take();
    if (engine_readable(e, l->c)) passed = count;
    for (; passed < count && passed < READ_STEP && sizes.bytes < READ_STEP_BYTES; passed++) {
        vel_ref ref = engine_find_address(e, l->c, items[passed].value, items[passed].key);
        if (!ref || !block_is_cold(e, slab_at(&e->slab, ref))) continue;
        addresses[sizes.count++] = items[passed].key;
        sizes.bytes += block_bytes(block_header(slab_at(&e->slab, ref)));
    }
    (void)read_sorted(e, addresses, sizes.count, &sizes, keep_record, l, &(vel_error){0});
    epoch_pin_give(pin);
    return passed;
}

static vel_status install_record(loader *l, uint64_t header, const uint8_t *record) {
    vel_engine *e = l->e;
    engine_requires_lock(e);
    uint64_t hash = engine_hash(e, record_id(record), record_id_size(record));
    uint64_t size = e->record_offset + (uint64_t)record_size(record);
    if (!cache_has_space(e, size)) return VEL_END;
    vel_status status = engine_put_in_memory(e, l->c, hash, header, record);
    vel_ref ref = status ? 0 : engine_find_address(e, l->c, hash, header & BLOCK_ADDRESS);
    if (ref) cache_set_heat(e, l->c, ref, hash, l->heat);
    return status;
}

static vel_status install_records(loader *l) {
    vel_status status = VEL_OK;
    commit_lock_take(&l->e->commit_lock);
    for (size_t at = 0; at < l->records.size && !status && !l->c->dropped;) {
        uint64_t header = load_u64(l->records.data + at);
        const uint8_t *record = l->records.data + at + sizeof header;
        status = install_record(l, header, record);
        at += sizeof header + vel_align8(record_size(record));
    }
    evict_if_needed(l->e);
    background_unlock_filled(l->e);
    return status;
}

/* Load the batch, and empty it. */
static vel_status load_batch(loader *l) {
    if (!l->batch.size) return VEL_OK;
    vel_status status = buffer_reserve(&l->spare, l->batch.size);
    if (status) return status;
    radix_item *items = (radix_item *)(void *)l->batch.data;
    size_t count = radix_sort_unique(items, (radix_item *)(void *)l->spare.data, batch_count(l));
    for (size_t at = 0; at < count && !status;) {
        at += read_step(l, items + at, count - at);
        status = check_closing(l);
        if (!status) status = install_records(l);
    }
    l->batch.size = 0;
    l->bytes = 0;
    return status;
}

/* --- filling a batch -------------------------------------------------------------------------- */

/* Add the cold documents with a tag that a read would cache. Requires: pinned. */
static vel_status add_documents(loader *l, uint64_t hash) {
    const vel_engine *e = l->e;
    uint64_t largest = cache_budget(&e->cache) / ADMITTED_SHARE;
    table_probe probe;
    uint32_t position;
    vel_status status = VEL_OK;
    table_probe_begin(&l->c->table, hash, &probe);
    for (vel_ref ref; !status && (ref = table_probe_next(&probe, &position));) {
        uint64_t header = block_header(slab_at(&e->slab, ref));
        radix_item item = {header & BLOCK_ADDRESS, hash};
        if (!(header & BLOCK_COLD) || block_bytes(header) > largest) continue;
        status = buffer_append(&l->batch, &item, sizeof item);
        l->bytes += block_bytes(header);
    }
    return status;
}

static vel_status look_up_step(loader *l, const radix_item *tags, size_t count) {
    vel_status status = check_closing(l);
    if (status) return status;
    prefetch_tags(l->e, l->c, tags, count);
    epoch_slot *pin = epoch_pin_take();
    if (engine_readable(l->e, l->c)) count = 0;
    for (size_t i = 0; i < count && !status; i++)
        status = add_documents(l, table_hash(tags[i].key));
    epoch_pin_give(pin);
    background_yield();
    return status;
}

/* The table entries of a batch must stay in memory until it is read. It takes at most half of the
 * free cache space, so that the list's order, not the log's, decides which documents fit. */
static bool batch_is_full(const loader *l) {
    commit_lock_take(&l->e->commit_lock);
    bool fits = batch_count(l) < prefetch_capacity(l->e) && cache_has_space(l->e, 2 * l->bytes);
    commit_lock_release(&l->e->commit_lock);
    return !fits || batch_count(l) >= BATCH_MAX;
}

/* Make the batch one of this collection. l->c is NULL if it no longer exists. */
static vel_status select_collection(loader *l, uint32_t id) {
    if (l->c && l->c->id == id) return VEL_OK;
    vel_status status = load_batch(l);
    commit_lock_take(&l->e->commit_lock);
    l->c = catalog_by_id(l->e, id);
    commit_lock_release(&l->e->commit_lock);
    return status;
}

/* Add a block's documents of the current heat, loading the batch whenever it is full. */
static vel_status add_block(loader *l, const hot_block *block) {
    radix_item tags[HOT_BLOCK_KEYS], spare[HOT_BLOCK_KEYS];
    size_t count = 0;
    for (uint32_t i = 0; i < block->count; i++)
        if (hot_key_heat(block->keys[i]) == l->heat)
            tags[count++] = (radix_item){hot_key_hash(block->keys[i]), 0};
    if (!count) return VEL_OK;
    count = prefetch_sort(tags, spare, count);
    vel_status status = select_collection(l, block->collection);
    for (size_t at = 0; l->c && at < count && !status; at += LOOKUP_STEP) {
        status = look_up_step(l, tags + at, count - at < LOOKUP_STEP ? count - at : LOOKUP_STEP);
        if (!status && batch_is_full(l)) status = load_batch(l);
    }
    return status;
}

/* --- the file --------------------------------------------------------------------------------- */

static vel_status load_heat(loader *l, hot_set_file *file) {
    hot_block block;
    vel_status status = VEL_OK;
    hot_set_file_rewind(file);
    while (!status && hot_set_file_read(file, &block)) {
        status = check_closing(l);
        if (!status) status = add_block(l, &block);
    }
    return status ? status : load_batch(l);
}

static vel_status load_file(vel_engine *e, hot_set_file *file) {
    loader l = {.e = e};
    vel_status status = VEL_OK;
    for (int heat = CACHE_HEAT_MAX; heat >= 0 && !status; heat--) {
        l.heat = (unsigned)heat;
        status = load_heat(&l, file);
    }
    buffer_free(&l.batch);
    buffer_free(&l.spare);
    buffer_free(&l.records);
    return status;
}

void hot_set_load(vel_engine *e) {
    hot_set_file file;
    vel_status status = VEL_OK;
    if (hot_set_file_open(&file, e)) {
        status = load_file(e, &file);
        hot_set_file_close(&file);
        e->hot_set.overflowed = status && file.cache_size > e->options.cache_size;
    }
    if (status != VEL_E_CLOSED) atomic_set_release(&e->hot_set.loading, false);
}
