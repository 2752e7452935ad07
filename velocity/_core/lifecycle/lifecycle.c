/* lifecycle.c: see lifecycle.h. */
#include "lifecycle/lifecycle.h"

#include "base/random.h"
#include "base/report.h"
#include "checkpoint/checkpoint.h"
#include "checkpoint/hot_set.h"
#include "checkpoint/warm_up.h"
#include "compaction/compaction.h"
#include "db/cache_growth.h"
#include "db/catalog.h"
#include "db/engine.h"
#include "db/wake.h"
#include "db/watchers.h"
#include "db/work.h"
#include "ddl/catalog_change.h"
#include "index/index.h"
#include "keydir/evict.h"
#include "keydir/partition.h"
#include "lifecycle/background.h"
#include "lifecycle/check.h"
#include "lifecycle/recovery.h"
#include "log/lock.h"
#include "log/readers.h"
#include "log/retired.h"
#include "query/column_cache.h"
#include "queue/timer.h"
#include "snapshot/snapshot.h"
#include "write/headroom.h"
#include "write/lock_free.h"

#include <unistd.h>

/* --- open ------------------------------------------------------------------------------------- */

static vel_status open_directory(vel_engine *e, vel_error *error) {
    int64_t pid = 0;
    const char *path = e->options.data_dir;
    vel_status status = e->options.existing ? VEL_OK : directory_make(path, error);
    if (!status) status = directory_open(e->directory, path, error);
    e->options.data_dir = e->directory->path;  /* the caller's string may be freed */
    e->directory->read_only = e->options.read_only;
    if (!status) status = engine_refuse_foreign(e, error);
    if (!status && e->options.read_only) status = readers_join(e->directory);
    if (!status && !e->options.read_only) {
        reserve_loan loan = {.reserve = &e->log.reserve};
        do status = lock_take(e->directory, e->options.sync_writes, &e->lock_fd, &pid, error);
        while (reserve_retry(&loan, status == VEL_E_IO, error));
    }
    if (status == VEL_E_LOCKED && error) error->offset = (uint64_t)pid;
    if (!status) status = engine_recover(e, error);
    if (!status) stamp_note_recovered(e);
    for (uint32_t i = 0; !status && i < e->collection_count; i++)
        catalog_detect_queue(e, e->collections[i]);
    e->leased = fence_lease(e->directory) != NULL;
    if (e->options.read_only) log_set_read_only(&e->log);
    if (status || e->options.read_only) return status;
    log_fit_reserve(&e->log, &e->commit_lock);
    reserve_recover_debt(&e->log.reserve);
    return VEL_OK;
}

#define RESERVED_MAX ((uint64_t)64 << 10)  /* bytes */

/* A transaction compares change counts, even across a restart or failover. The counts of existing
 * collections therefore start at the current time in ns, above any value reached in an earlier
 * session. */
static void start_change_counts(vel_engine *e) {
    uint64_t now = (uint64_t)clock_wall_ns();
    for (uint32_t i = 0; i < e->collection_count; i++) e->collections[i]->change_count = now;
}

static bool has_documents(const vel_engine *e) {
    uint32_t i = 0;
    while (i < e->collection_count && !e->collections[i]->documents) i++;
    return i < e->collection_count;
}

static vel_status open_cache(vel_engine *e, uint64_t size) {
    uint64_t limit = e->options.container_limit;
    if (!limit) return cache_open(&e->cache, size, size);
    return cache_open(&e->cache, cache_growth_first(limit), cache_growth_most(limit));
}

static vel_status open_parts(vel_engine *e, vel_error *error) {
    const vel_options *o = &e->options;
    vel_status status = random_bytes(&e->hash_seed, sizeof e->hash_seed, error);
    if (!status) status = random_bytes(e->uuid, sizeof e->uuid, error);
    /* Reserve part of max_memory for the small arrays that are not charged individually (limbo,
     * scratch, undo). */
    uint64_t reserved = o->max_memory / 16 < RESERVED_MAX ? o->max_memory / 16 : RESERVED_MAX;
    uint64_t budget = o->max_memory - reserved;
    bool is_cache = engine_is_cache(e);
    if (!status) status = slab_open(&e->slab, o->bounded && !is_cache ? 0 : budget);
    e->slab.soft = o->soft_limit;
    if (!status && o->bounded) status = open_cache(e, is_cache ? budget : o->cache_size);
    if (!status && is_cache) status = slab_charge(&e->slab, (int64_t)(budget - e->cache.budget));
    if (!status && e->directory) status = open_directory(e, error);
    if (!status && o->container_limit && !has_documents(e)) e->has_cold = 0;  /* nothing to load */
    e->recovered_seq = e->log.seq;
    start_change_counts(e);
    if (!status) status = background_start(e, error);
    return status;
}

/* Warm up, so that open fails if the documents exceed max_memory. Only the bytes in use count,
 * because the cold blocks that they replace keep their memory until the end. */
static vel_status warm_up_now(vel_engine *e, vel_error *error) {
    commit_lock_take(&e->commit_lock);
    e->slab.soft = true;
    commit_lock_release(&e->commit_lock);
    vel_status status = warm_up_all(e, NULL, error);
    commit_lock_take(&e->commit_lock);
    e->slab.soft = e->options.soft_limit;
    commit_lock_release(&e->commit_lock);
    return status;
}

/* Reserve part of max_memory for the write buffer. Data that is already loaded may occupy it. */
static void reserve_write_buffer(vel_engine *e) {
    static_assert(HEADROOM_BYTES_MAX <= WRITE_BUFFER_FULL, "the headroom must fit at open");
    if (!e->slab.budget || !e->directory) return;
    uint64_t part = e->options.max_memory / 16;
    uint64_t limit = part < WRITE_BUFFER_FULL ? part : WRITE_BUFFER_FULL;
    atomic_set_relaxed(&e->keyspaces.buffer_limit, limit);
    e->slab.budget -= limit;
}

static void enable_memtables(vel_engine *e) {
    if (!engine_uses_memtables(e)) return;
    uint64_t share = e->options.container_limit / WRITE_BUFFER_SHARE;
    uint64_t limit = share > WRITE_BUFFER_LIMIT ? share : WRITE_BUFFER_LIMIT;
    if (engine_bounds_tables(e)) atomic_set_relaxed(&e->keyspaces.buffer_limit, limit);
    write_buffer_publish(&e->keyspaces.write_buffer);  /* the keys of a rebuild from the log */
    e->keyspaces.read = !e->keyspaces.lost;
    evict_request(e);
}

/* The consistency checks that every debug build runs at close. */
static void assert_consistent(vel_engine *e) {
#ifdef VEL_DEBUG
    const char *why = "";
    if (engine_check(e, &why) == VEL_E_CORRUPT || checkpoint_check(e, &why) == VEL_E_CORRUPT)
        vel_assert_failed(why, __FILE__, __LINE__);
#else
    (void)e;
#endif
}

static void free_index_batch(index_batch **b) {
    if (*b) index_batch_free(*b);
    free(*b);
    *b = NULL;
}

/* Free everything except the names, which require the interpreter. */
static void release(vel_engine *e) {
    for (uint32_t i = 0; i < e->collection_count; i++) {
        index_drop_all(e, e->collections[i]);
        column_cache_close(e->collections[i]);
        expiry_close(&e->expiry, &e->collections[i]->expiry);
        if (e->collections[i]->table.directory) table_close(&e->collections[i]->table);
    }
    tail_free(e->keyspaces.tail);
    keyspaces_close(&e->keyspaces);
    epoch_limbo_free(&e->limbo);
    cache_close(&e->cache);
    buffer_free(&e->scratch);
    ring_close(&e->ring, e);
    changed_ids_close(&e->changed_ids);
    for (uint64_t i = 0; i < e->undo_count; i++) free(e->undo[i].indexes);
    free(e->undo);
    e->undo = NULL;
    e->undo_count = 0;
    free_index_batch(&e->index_batch);
    free_index_batch(&e->yielding.index_batch);
    slab_close(&e->slab);
    slab_close(&e->overflow);
    log_close(&e->log);
    if (e->lock_fd >= 0) {
        lock_release(e->directory, e->lock_fd);
        e->lock_fd = -1;
    }
    if (e->directory) directory_close(e->directory);
}

/* If `refused` is not empty, the runs are not used and it holds the reason. Otherwise it receives
 * the reason if the runs make this attempt fail. */
static vel_status open_once(const vel_options *options, char *refused, vel_engine **out,
                            vel_error *error) {
    vel_engine *e = calloc(1, sizeof *e);
    if (!e) return VEL_E_NOMEM;
    if (!work_is_counted()) buffers_enable_pool();
    e->options = *options;
    e->options.bounded = options->bounded && (options->data_dir || options->max_memory);
    e->options.sync_writes = options->sync_writes && options->data_dir;
    e->directory = options->data_dir ? calloc(1, sizeof *e->directory) : NULL;
    if (e->directory) e->directory->fd = -1;
    e->lock_fd = -1;
    e->evicts = e->options.bounded && !options->container_limit;
    e->has_cold = e->options.bounded && e->directory;
    e->pid = getpid();
    e->next_collection_id = 1;
    e->hash_mask = engine_hash_mask();
    e->fork_generation_at_open = atomic_get_relaxed(&fork_generation);
    e->record_offset = e->options.bounded ? 16 : e->directory ? 8 : 0;
    commit_lock_open(&e->commit_lock);
    mutex_begin(&e->catalog_lock);
    pthread_mutex_init(&e->lookup_lock, NULL);
    pthread_mutex_init(&e->snapshots.lock, NULL);
    pthread_mutex_init(&e->compaction_lock, NULL);
    pthread_mutex_init(&e->checkpoint_lock, NULL);
    pthread_mutex_init(&e->defragment_lock, NULL);
    pthread_mutex_init(&e->manifest_lock, NULL);
    pthread_mutex_init(&e->watch_lock, NULL);
    cond_init(&e->watch_wake);
    cond_init(&e->ids_built);
    write_locks_open(&e->write_locks);
    changed_ids_open(&e->changed_ids, options->max_memory);
    expiries_open(&e->expiry);
    keyspaces_begin(&e->keyspaces);
    e->keyspaces.rebuild = checkpoint_rebuild;
    e->keyspaces.relieve_stall = checkpoint_relieve_stall;
    e->keyspaces.evict = checkpoint_evict;
    e->keyspaces.refused = *refused;
    memcpy(e->keyspaces.text, refused, sizeof e->keyspaces.text);
    e->index_batch = calloc(1, sizeof *e->index_batch);
    e->yielding.index_batch = calloc(1, sizeof *e->index_batch);
    bool allocated =
        e->index_batch && e->yielding.index_batch && (e->directory || !options->data_dir);
    vel_status status = allocated ? log_open(&e->log, e->directory) : VEL_E_NOMEM;
    e->log.segment_synced = catalog_store;
    e->log.context = e;
    e->log.writers_wait = e->options.sync_writes;
    if (!status && e->options.read_only) open_files_raise_limit(&e->log.files);
    if (!status) status = lock_free_open(e);
    if (!status) status = open_parts(e, error);
    if (!status && e->options.max_memory && warm_up_is_due(e)) status = warm_up_now(e, error);
    if (status) {
        if (e->keyspaces.replaying && (status == VEL_E_CORRUPT || status == VEL_E_IO))
            snprintf(refused, VEL_WHAT_MAX, "indexes were rebuilt: %.250s", error->what);
        e->closing = 1;
        background_stop(e);
        e->closed = 1;
        release(e);
        engine_free(e);
        return status;
    }
    commit_lock_take(&e->commit_lock);  /* the background threads are already running */
    reserve_write_buffer(e);
    enable_memtables(e);
    commit_lock_release(&e->commit_lock);
    catalog_rewind_stamps(e);
    compaction_begin(e);
    commit_lock_take(&e->commit_lock);
    atomic_set_relaxed(&e->opened, true);
    e->log.guard = &e->commit_lock.mutex;
    commit_lock_release(&e->commit_lock);
    if (warm_up_is_due(e)) background_wake_checkpointer(e);
    if (e->options.keeps_hot_set) background_start_hot_set(e);
    *out = e;
    return VEL_OK;
}

vel_status engine_open(const vel_options *options, vel_engine **out, vel_error *error) {
    char refused[VEL_WHAT_MAX] = "";
    vel_error own;
    if (!error) error = &own;
    vel_status status = open_once(options, refused, out, error);
    if (!status || !*refused) return status;
    vel_report(REPORT_WARNING, options->data_dir, "%.300s", refused);
    return open_once(options, refused, out, error);
}

/* --- close ------------------------------------------------------------------------------------ */

static vel_status store_all(vel_engine *e, vel_error *error) {
    if (atomic_get_acquire(&e->log.failed))
        return log_refuse(&e->log, error);
    log_drop_next(&e->log, &e->commit_lock);
    vel_status status = log_check_exists(&e->log, &e->commit_lock, true, error);
    if (!status) status = log_seal(&e->log, &e->commit_lock, true, error);
    pthread_mutex_lock(&e->catalog_lock);
    if (!status) checkpoint_close(e);
    if (!status) status = catalog_sync_and_store(e, true, error);
    pthread_mutex_unlock(&e->catalog_lock);
    if (!status) log_fit_reserve(&e->log, &e->commit_lock);
    return status;
}

vel_status engine_close(vel_engine *e, vel_error *error) {
    if (engine_is_inherited(e)) {
        atomic_set_seq(&e->closed, 1);  /* the parent owns the memory and the files */
        return VEL_OK;
    }
    if (__atomic_exchange_n(&e->closing, 1, __ATOMIC_SEQ_CST)) {
        while (!atomic_get_acquire(&e->released)) usleep(1000);
        return VEL_E_CLOSED;
    }
    snapshots_close(e);
    watchers_wake_all(e);
    job_timer_stop(e);
    background_stop(e);
    commit_lock_take(&e->commit_lock);
    atomic_set_seq(&e->closed, 1);
    commit_lock_release(&e->commit_lock);
    while (atomic_get_seq(&e->busy)) usleep(100);
    epoch_wait();
    log_free_retired(&e->log, &e->commit_lock);
    bool stores = e->directory && !e->options.read_only;
    vel_status status = stores ? store_all(e, error) : VEL_OK;
    if (!status && e->hot_set_started) hot_set_save(e);
    commit_lock_take(&e->commit_lock);
    lock_free_drop_stock(e);
    assert_consistent(e);
    release(e);
    commit_lock_release(&e->commit_lock);
    atomic_set_release(&e->released, 1);
    return status;
}

void engine_free(vel_engine *e) {
    if (engine_is_inherited(e)) return;
    for (uint32_t i = 0; i < e->collection_count; i++) {
        partitions_close(e->collections[i]);
        collection_free(e, e->collections[i]);
    }
    free(e->collections);
    free(e->alive);
    free(e->alive_hashes);
    catalog_free_old_names(e);
    free(e->calls);
    lock_free_close(e);
    commit_lock_close(&e->commit_lock);
    pthread_mutex_destroy(&e->catalog_lock);
    pthread_mutex_destroy(&e->lookup_lock);
    pthread_mutex_destroy(&e->snapshots.lock);
    pthread_mutex_destroy(&e->compaction_lock);
    pthread_mutex_destroy(&e->checkpoint_lock);
    pthread_mutex_destroy(&e->defragment_lock);
    pthread_mutex_destroy(&e->manifest_lock);
    pthread_mutex_destroy(&e->watch_lock);
    pthread_cond_destroy(&e->watch_wake);
    pthread_cond_destroy(&e->ids_built);
    write_locks_close(&e->write_locks);
    free(e->directory);
    free(e);
}
