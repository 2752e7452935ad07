/* hot_set_save.c: lists the cache's documents in the file. See hot_set.h. */
#include "checkpoint/hot_set.h"

#include "base/report.h"
#include "checkpoint/hot_set_file.h"
#include "db/block.h"
#include "db/catalog.h"
#include "db/wake.h"

#define PREFETCH_BLOCKS 16u                /* prefetch distance */
#define FREE_SPACE_MIN ((uint64_t)1 << 20)  /* bytes that a save leaves to other writers */
static_assert(HOT_BLOCK_KEYS >= TABLE_WALK_MIN, "a step of a walk fits in a block");

/* --- the cache's documents -------------------------------------------------------------------- */

/* The cache's queues are reordered between two steps, so the listing walks the hash tables. */
typedef struct {
    uint32_t index;  /* in vel_engine.collections */
    uint64_t cursor;
    uint64_t slots[TABLE_WALK_MIN];
    hot_block block;
} listing;

/* Fill the block with the cached documents among the next slots of a table. Returns whether the
 * table is finished. */
static bool list_slots(const vel_engine *e, const vel_collection *c, listing *l) {
    engine_requires_lock(e);
    bool done;
    size_t count = table_walk(&c->table, &l->cursor, l->slots, TABLE_WALK_MIN, &done);
    l->block.collection = c->id;
    for (size_t i = 0; i < count; i++) {
        if (i + PREFETCH_BLOCKS < count)
            __builtin_prefetch(slab_at(&e->slab, table_slot_ref(l->slots[i + PREFETCH_BLOCKS])));
        vel_ref ref = table_slot_ref(l->slots[i]);
        if (!block_is_cold(e, slab_at(&e->slab, ref)))
            l->block.keys[l->block.count++] = hot_key_make(l->slots[i], cache_heat(e, ref));
    }
    return done;
}

/* Fill the next block, which may be empty. Returns false after the last collection. */
static bool list_next(vel_engine *e, listing *l) {
    l->block.count = 0;
    commit_lock_take(&e->commit_lock);
    const vel_collection *c = l->index < e->collection_count ? e->collections[l->index] : NULL;
    if (c && (c->dropped || !c->cached || list_slots(e, c, l))) {
        l->index++;
        l->cursor = 0;
    }
    commit_lock_release(&e->commit_lock);
    return c != NULL;
}

/* Append a block. While the engine is open, then yield to writers, and return VEL_E_CLOSED if a
 * close has begun. */
static vel_status end_step(hot_set_file *file, hot_block *block, vel_error *error) {
    vel_status status = hot_set_file_append(file, block, error);
    if (status || atomic_get_relaxed(&file->e->closed)) return status;
    background_yield();
    return atomic_get_relaxed(&file->e->closing) ? VEL_E_CLOSED : VEL_OK;
}

static vel_status append_cached(vel_engine *e, hot_set_file *file, vel_error *error) {
    listing l = {0};
    vel_status status = VEL_OK;
    while (!status && list_next(e, &l)) status = end_step(file, &l.block, error);
    return status;
}

/* --- the rest of the old list ----------------------------------------------------------------- */

static bool is_cached(const vel_engine *e, const vel_collection *c, uint64_t hash) {
    table_probe probe;
    uint32_t position;
    table_probe_begin(&c->table, hash, &probe);
    for (vel_ref ref; (ref = table_probe_next(&probe, &position));)
        if (!block_is_cold(e, slab_at(&e->slab, ref))) return true;
    return false;
}

/* Remove the keys of cached documents and dropped collections. Documents for which the cache had no
 * space lose their heat, so that they do not displace the cached ones at the next open. */
static void keep_uncached(vel_engine *e, hot_block *block) {
    bool keeps_heat = atomic_get_relaxed(&e->hot_set.loading);
    uint32_t kept = 0;
    commit_lock_take(&e->commit_lock);
    const vel_collection *c = catalog_by_id(e, block->collection);
    for (uint32_t i = 0; c && i < block->count; i++) {
        hot_key key = block->keys[i];
        if (!is_cached(e, c, hot_key_hash(key)))
            block->keys[kept++] = keeps_heat ? key : hot_key_make(hot_key_hash(key), 0);
    }
    commit_lock_release(&e->commit_lock);
    block->count = kept;
}

static vel_status append_uncached(vel_engine *e, hot_set_file *old, hot_set_file *file,
                                  vel_error *error) {
    hot_block block;
    vel_status status = VEL_OK;
    while (!status && hot_set_file_read(old, &block)) {
        keep_uncached(e, &block);
        status = end_step(file, &block, error);
    }
    return status;
}

/* --- saving ----------------------------------------------------------------------------------- */

static vel_status write_list(vel_engine *e, vel_error *error) {
    hot_set_file old, file;
    bool is_partial = atomic_get_relaxed(&e->hot_set.loading) || e->hot_set.overflowed;
    bool merges = is_partial && hot_set_file_open(&old, e);
    uint64_t cache_size = e->options.cache_size;
    if (merges && old.cache_size > cache_size) cache_size = old.cache_size;
    vel_status status = hot_set_file_create(&file, e, cache_size, error);
    if (!status) status = append_cached(e, &file, error);
    if (!status && merges) status = append_uncached(e, &old, &file, error);
    if (merges) hot_set_file_close(&old);
    return hot_set_file_finish(&file, status, error);
}

/* Whether a list of that many documents, and of the old ones, takes no space that the log or the
 * reserve needs. */
static bool disk_has_space(vel_engine *e, uint64_t documents) {
    uint64_t size = documents * sizeof(hot_key) + file_allocated(e->directory, HOT_SET_NAME);
    return !reserve_shortfall(&e->log.reserve, 0) &&
           file_system_free(e->directory->fd) >= size + FREE_SPACE_MIN;
}

void hot_set_save(vel_engine *e) {
    vel_error error;
    commit_lock_take(&e->commit_lock);
    uint64_t documents = cache_count(&e->cache);
    uint64_t uses = e->write_count + counter_sum(&e->cache_hits) + counter_sum(&e->cache_misses);
    commit_lock_release(&e->commit_lock);
    if (uses == e->hot_set.saved_uses || atomic_get_acquire(&e->log.failed)) return;
    if (!disk_has_space(e, documents)) return;
    vel_status status = write_list(e, &error);
    if (!status) e->hot_set.saved_uses = uses;
    else if (status != VEL_E_CLOSED)
        vel_report(REPORT_INFO, e->directory->path, "the hot set was not saved: %.250s",
                   error.what);
}
