/* catalog_change.c: see catalog_change.h. */
#include "ddl/catalog_change.h"

#include "db/catalog.h"
#include "db/column_memory.h"
#include "db/wake.h"
#include "db/watchers.h"
#include "db/work.h"
#include "index/index.h"
#include "keydir/expiries.h"
#include "keydir/partition.h"
#include "keydir/tag_filter.h"
#include "log/manifest.h"
#include "value/name_define.h"
#include "write/cache_mode.h"
#include "write/ids.h"
#include "write/replica.h"
#include "write/request_mark.h"

/* --- the manifest ----------------------------------------------------------------------------- */

static vel_status describe_collection(const vel_collection *c, manifest_collection *m) {
    vel_buffer names = {0};
    m->id = c->id;
    m->level = c->level;
    m->documents = collection_count(c);
    vel_status status = catalog_copy(c->name, c->name_size, &m->name, &m->name_size);
    if (!status) status = names_write_as(c->names, NAMES_FOR_MANIFEST, 1, c->names_logged, &names);
    if (!status) status = catalog_copy(names.data, names.size, &m->names, &m->names_size);
    if (!status)
        status = catalog_copy(c->metadata, c->metadata_size, &m->metadata, &m->metadata_size);
    buffer_free(&names);
    return status;
}

static void describe_segment(const vel_segment *s, int64_t cleaned_stamp, vel_manifest *m) {
    m->segments[m->segment_count++] = (manifest_segment){
        .id = s->id, .salt = s->salt, .base_seq = s->base_seq, .last_seq = s->last_seq,
        .kind = s->kind, .size = s->sealed ? s->tail : 0, .cleaned_stamp = cleaned_stamp,
        .first = s->first, .bitmap = live_bitmap_hold(s->bitmap)};
}

static int compare_addresses(const void *a, const void *b) {
    const manifest_segment *x = a, *y = b;
    return (x->first > y->first) - (x->first < y->first);
}

/* The engine's state as a manifest. Requires commit_lock.
 * Owns: manifest_free, also after failure. */
static vel_status describe(vel_engine *e, bool clean, vel_manifest *m) {
    engine_requires_lock(e);
    memset(m, 0, sizeof *m);
    memcpy(m->uuid, e->uuid, sizeof m->uuid);
    m->hash_seed = e->hash_seed;
    /* Recovery finds a segment whose preallocation has begun by listing the directory. */
    m->next_segment_id = e->log.prealloc_id ? e->log.prealloc_id : e->log.next_id;
    m->next_collection_id = e->next_collection_id;
    m->clean = clean;
    m->sealed_seq = e->log.seq;
    m->durable_seq = atomic_get_acquire(&e->log.durable_seq);
    m->last_stamp = stamp_to_store(e);
    m->next_address = e->log.next_address;
    m->collections = calloc(e->alive_count + 1, sizeof *m->collections);
    const vel_segment *deferred = e->log.defers_replacement ? e->log.obsolete : NULL;
    size_t count = e->log.count;
    for (const vel_segment *s = deferred; s; s = s->next_obsolete) count++;
    m->segments = calloc(count + 1, sizeof *m->segments);
    if (!m->collections || !m->segments) return VEL_E_NOMEM;
    for (uint32_t i = 0; i < e->alive_count; i++) {
        if (!e->alive[i]->listed) continue;
        manifest_collection *to = &m->collections[m->collection_count++];
        vel_status status = describe_collection(e->alive[i], to);
        if (status) return status;
    }
    for (uint32_t i = 0; i < e->log.count; i++) {
        const vel_segment *s = e->log.list[i];
        if (!s->sealed && s->base_seq <= m->sealed_seq) m->sealed_seq = s->base_seq - 1;
        if (!s->on_disk) {
            /* A power loss may remove it. Recovery finds it and later ones in the directory. */
            if (s->id < m->next_segment_id) m->next_segment_id = s->id;
            continue;
        }
        if (s != e->log.replacement) describe_segment(s, s->cleaned_stamp, m);
    }
    /* A timestamp rewind resets cleaned_stamp only in the log's list, so store 0 for these. */
    for (const vel_segment *s = deferred; s; s = s->next_obsolete) describe_segment(s, 0, m);
    if (deferred) qsort(m->segments, m->segment_count, sizeof *m->segments, compare_addresses);
    return VEL_OK;
}

typedef struct { vel_collection *c, *copy; } replacement;

/* Apply a replacement to a manifest that lists both collections. */
static void replace_in(vel_manifest *m, const replacement *r) {
    manifest_collection *old = m->collections, *copy = m->collections;
    while (old->id != r->c->id) old++;
    while (copy->id != r->copy->id) copy++;
    free(copy->name);
    copy->name = old->name;
    copy->name_size = old->name_size;
    old->name = NULL;
    manifest_free_collection(old);
    memmove(old, old + 1, (size_t)(m->collections + --m->collection_count - old) * sizeof *old);
}

/* Store the engine's state, as it will be after `r` unless that is NULL. Requires manifest_lock. */
static vel_status store(vel_engine *e, bool clean, const replacement *r, bool *in_place,
                        vel_error *error) {
    vel_manifest m;
    if (e->options.read_only) return log_refuse(&e->log, error);
    /* Opening the engine creates the first manifest. */
    vel_status status = e->threads_started ? manifest_check_exists(e->directory, error) : VEL_OK;
    if (status) return status;
    commit_lock_interleave(&e->commit_lock);  /* for the first sync of a segment */
    status = describe(e, clean, &m);
    commit_lock_release(&e->commit_lock);
    if (status) {
        status = vel_fail(error, status, 0, e->directory->path, 0,
                          "out of memory while writing the manifest");
    } else {
        reserve_loan loan = {.reserve = &e->log.reserve};
        if (r) replace_in(&m, r);
        do status = manifest_store(e->directory, &m, &e->manifest_tail, in_place, error);
        while (reserve_retry(&loan, status == VEL_E_FULL, error));
    }
    manifest_free(&m);
    return status;
}

/* The health check reports the last failure until a store succeeds. A read-only engine refuses
 * every store, which is not a failure of the disk and must not be retried. */
static vel_status record_result(vel_engine *e, vel_status status, const vel_error *error) {
    if (e->options.read_only) return status;
    commit_lock_interleave(&e->commit_lock);
    snprintf(e->catalog_text, sizeof e->catalog_text, "%.250s", status ? error->what : "");
    commit_lock_release(&e->commit_lock);
    if (status && e->threads_started) background_retry_later(e);
    return status;
}

void catalog_lock_manifest(vel_engine *e) {
    commit_lock_prevent_suspension(&e->commit_lock);
    pthread_mutex_lock(&e->manifest_lock);
}

void catalog_unlock_manifest(vel_engine *e) {
    pthread_mutex_unlock(&e->manifest_lock);
    commit_lock_allow_suspension(&e->commit_lock);
}

void catalog_set_strict_legacy(vel_engine *e, bool strict) {
    if (atomic_get_relaxed(&e->strict_legacy) == strict) return;
    catalog_lock_manifest(e);
    commit_lock_take(&e->commit_lock);
    atomic_set_relaxed(&e->strict_legacy, strict);
    for (uint32_t i = 0; i < e->alive_count; i++) catalog_adopt_types(e, e->alive[i]);
    commit_lock_release(&e->commit_lock);
    catalog_unlock_manifest(e);
}

vel_status catalog_store_locked(vel_engine *e, bool *in_place, vel_error *error) {
    return record_result(e, store(e, false, NULL, in_place, error), error);
}

vel_status catalog_store(void *engine, vel_error *error) {
    vel_engine *e = engine;
    pthread_mutex_lock(&e->manifest_lock);
    vel_status status = catalog_store_locked(e, NULL, error);
    pthread_mutex_unlock(&e->manifest_lock);
    return status;
}

void catalog_rewind_stamps(vel_engine *e) {
    vel_error error;
    if (e->options.read_only) return;
    commit_lock_take(&e->commit_lock);
    bool unsaved = stamp_forget_cleaned(e);
    commit_lock_release(&e->commit_lock);
    if (!unsaved || catalog_store(e, &error)) return;
    commit_lock_take(&e->commit_lock);
    e->stamps.unsaved = false;
    commit_lock_release(&e->commit_lock);
}

vel_status catalog_sync_and_store(vel_engine *e, bool clean, vel_error *error) {
    vel_status status = log_sync_all(&e->log, &e->commit_lock, error);
    pthread_mutex_lock(&e->manifest_lock);
    if (!status) status = record_result(e, store(e, clean, NULL, NULL, error), error);
    pthread_mutex_unlock(&e->manifest_lock);
    return status;
}

/* A change to one collection: add it to the manifest, remove it, or replace its name or its
 * metadata. */
typedef struct {
    vel_collection *c;
    enum { SETS_LISTED, SETS_NAME, SETS_METADATA } kind;
    catalog_name name;
    bool listed;
    uint8_t *metadata;         /* malloc'ed */
    uint32_t metadata_size;
} catalog_change;

/* Apply the change in memory, and replace *x by its inverse. */
static void change_swap(vel_engine *e, catalog_change *x) {
    catalog_change old = *x;
    commit_lock_take(&e->commit_lock);
    leaf_lock(&e->lookup_lock);
    if (x->kind == SETS_NAME) {
        catalog_swap_name(e, x->c, &old.name);
    } else if (x->kind == SETS_METADATA) {
        old.metadata = x->c->metadata;
        old.metadata_size = x->c->metadata_size;
        x->c->metadata = x->metadata;
        x->c->metadata_size = x->metadata_size;
        collection_metadata_changed(x->c);
    } else {
        old.listed = x->c->listed;
        x->c->listed = x->listed;
    }
    pthread_mutex_unlock(&e->lookup_lock);
    commit_lock_release(&e->commit_lock);
    *x = old;
}

/* Store the manifest after a change of one collection. Requires manifest_lock. */
static vel_status store_collection(vel_engine *e, const vel_collection *c, bool *in_place,
                                   vel_error *error) {
    manifest_collection m = {0};
    vel_status status = manifest_check_exists(e->directory, error);
    if (status) return status;
    commit_lock_take(&e->commit_lock);
    bool dropped = !c->listed;
    status = describe_collection(c, &m);
    commit_lock_release(&e->commit_lock);
    if (status) {
        status = vel_fail(error, status, 0, e->directory->path, 0,
                          "out of memory while writing the manifest");
    } else {
        uint64_t size = (uint64_t)m.name_size + m.names_size + m.metadata_size;
        reserve_loan loan = {.reserve = &e->log.reserve, .size = dropped ? 0 : size};
        do status = manifest_append(e->directory, &e->manifest_tail, &m, dropped, in_place, error);
        while (reserve_retry(&loan, status == VEL_E_IO && !*in_place, error));
    }
    manifest_free_collection(&m);
    return status == VEL_NOT_FOUND ? store(e, false, NULL, in_place, error) : status;
}

/* Replicas need no reserve: their node has its own. */
bool catalog_detect_queue(vel_engine *e, const vel_collection *c) {
    if (!e->directory || e->options.deterministic) return false;
    commit_lock_take(&e->commit_lock);
    bool is_first = !e->log.has_queue && catalog_is_queue(c);
    e->log.has_queue |= is_first;
    commit_lock_release(&e->commit_lock);
    return is_first;
}

/* Apply a change in memory and on disk. Earlier writes are made durable first, which also orders
 * the change for read-only followers (follow/transition.h). On failure nothing is changed. On
 * return *x holds the state that is not in use, for the caller to free. */
static vel_status change_store(vel_engine *e, catalog_change *x, vel_error *error) {
    mark_catalog();
    bool in_place = false;
    vel_status status = e->directory ? log_sync_all(&e->log, &e->commit_lock, error) : VEL_OK;
    if (status) return status;
    catalog_lock_manifest(e);
    change_swap(e, x);
    if (e->directory && (status = store_collection(e, x->c, &in_place, error))) {
        vel_error revert_error;
        change_swap(e, x);
        /* The new manifest may be in place, with unknown durability. Write the old state back. If
         * that fails too, the state on disk is unknown: enter the failed state. */
        if (in_place && store(e, false, NULL, NULL, &revert_error)) log_fail(&e->log, error);
    }
    if (e->directory) status = record_result(e, status, error);
    if (!status) catalog_adopt_types(e, x->c);
    if (!status && catalog_detect_queue(e, x->c)) log_fit_reserve(&e->log, &e->commit_lock);
    catalog_unlock_manifest(e);
    return status;
}

static vel_status list_collection(vel_engine *e, vel_collection *c, bool listed, vel_error *error) {
    catalog_change x = {.c = c, .kind = SETS_LISTED, .listed = listed};
    return change_store(e, &x, error);
}

/* Take catalog_lock. Compaction yields the lock while catalog_waiters is not zero. */
static void lock_catalog(vel_engine *e) {
    atomic_add_relaxed(&e->catalog_waiters, 1);
    pthread_mutex_lock(&e->catalog_lock);
    atomic_add_relaxed(&e->catalog_waiters, -1);
}

/* --- metadata --------------------------------------------------------------------------------- */

static vel_status metadata_check(size_t size, vel_error *error) {
    if (size <= METADATA_SIZE_MAX) return VEL_OK;
    return vel_fail(error, VEL_E_TOO_LARGE, 0, NULL, 0,
                    "the schema and index definitions of a collection must be at most %zu bytes, "
                    "got %zu",
                    METADATA_SIZE_MAX, size);
}

/* change_store for metadata that turns native types on, which renews the name (collection_name). */
static vel_status store_native(vel_engine *e, catalog_change *x, vel_error *error) {
    vel_collection *c = x->c;
    catalog_change renewal = {.c = c, .kind = SETS_NAME};
    vel_status status = VEL_NOT_FOUND;
    lock_catalog(e);
    commit_lock_take(&e->commit_lock);
    if (!c->dropped) status = catalog_copy_name(e, c->name, c->name_size, true, &renewal.name);
    commit_lock_release(&e->commit_lock);
    if (!status) {
        if (!(status = change_store(e, x, error))) change_swap(e, &renewal);
        commit_lock_take(&e->commit_lock);
        catalog_retire_name(e, renewal.name);
        commit_lock_release(&e->commit_lock);
    }
    pthread_mutex_unlock(&e->catalog_lock);
    return status;
}

vel_status catalog_set_metadata(vel_engine *e, vel_collection *c, const uint8_t *data, size_t size,
                                vel_error *error) {
    catalog_change x = {.c = c, .kind = SETS_METADATA};
    vel_status status = metadata_check(size, error);
    if (!status) status = engine_enter(e);
    if (status) return status;
    if (collection_dropped(c)) status = VEL_NOT_FOUND;
    if (!status) status = catalog_copy(data, size, &x.metadata, &x.metadata_size);
    bool turns_native = !metadata_is_legacy(data, size) && !name_is_native(collection_name(c));
    if (!status) status = (turns_native ? store_native : change_store)(e, &x, error);
    free(x.metadata);
    engine_leave(e);
    return status;
}

/* --- create, rename and drop ------------------------------------------------------------------ */

static vel_status try_create(vel_engine *e, const char *name, size_t name_size, uint8_t level,
                             const uint8_t *metadata, size_t metadata_size, vel_collection **out,
                             vel_error *error) {
    vel_status status = metadata_check(metadata_size, error);
    if (!status) status = engine_enter(e);
    if (status) return status;
    vel_collection *c = NULL;
    lock_catalog(e);
    commit_lock_take(&e->commit_lock);
    if ((*out = catalog_by_name(e, name, name_size))) {
        status = VEL_MISMATCH;
    } else if (atomic_get_relaxed(&e->log.failed)) {
        status = log_refuse(&e->log, error);
    } else {
        leaf_lock(&e->lookup_lock);
        status = catalog_add(e, e->next_collection_id, level, (const uint8_t *)name,
                             (uint32_t)name_size, &c);
        if (!status) {
            e->next_collection_id++;
            c->dropped = 1;
            c->listed = false;
            status = catalog_init_metadata(c, metadata, metadata_size);
        }
        pthread_mutex_unlock(&e->lookup_lock);
    }
    commit_lock_release(&e->commit_lock);
    if (!status) status = list_collection(e, c, true, error);
    commit_lock_take(&e->commit_lock);
    if (c && !status) {
        leaf_lock(&e->lookup_lock);
        atomic_set_release(&c->dropped, 0);
        pthread_mutex_unlock(&e->lookup_lock);
    } else if (c) {  /* no other thread has seen it, and it is last in both lists */
        leaf_lock(&e->lookup_lock);
        e->alive_count--;
        e->collection_count--;
        pthread_mutex_unlock(&e->lookup_lock);
        table_close(&c->table);
        slab_uncharge(&e->slab, catalog_own_memory(c->name_size));
        partitions_close(c);
        collection_free(e, c);
    }
    commit_lock_release(&e->commit_lock);
    pthread_mutex_unlock(&e->catalog_lock);
    engine_leave(e);
    if (!status) *out = c;
    return status;
}

vel_status catalog_create(vel_engine *e, const char *name, size_t name_size, uint8_t level,
                          const uint8_t *metadata, size_t metadata_size, vel_collection **out,
                          vel_error *error) {
    vel_status status;
    bool defragmented = false;
    do status = try_create(e, name, name_size, level, metadata, metadata_size, out, error);
    while (status == VEL_E_MEMORY_LIMIT && reclaim_memory(e, &defragmented));
    return status;
}

static vel_status try_rename(vel_engine *e, const char *name, size_t name_size,
                             const char *new_name, size_t new_size, vel_error *error) {
    vel_status status = engine_enter(e);
    if (status) return status;
    lock_catalog(e);
    commit_lock_take(&e->commit_lock);
    catalog_change x = {.c = catalog_by_name(e, name, name_size), .kind = SETS_NAME};
    if (!x.c) status = VEL_NOT_FOUND;
    else if (catalog_by_name(e, new_name, new_size)) status = VEL_MISMATCH;
    else if (atomic_get_relaxed(&e->log.failed)) status = log_refuse(&e->log, error);
    else status = catalog_copy_name(e, new_name, (uint32_t)new_size, name_is_native(x.c->name),
                                    &x.name);
    commit_lock_release(&e->commit_lock);
    if (!status) {
        status = change_store(e, &x, error);
        commit_lock_take(&e->commit_lock);
        catalog_retire_name(e, x.name);
        waiters_wake_all(e, x.c);
        commit_lock_release(&e->commit_lock);
    }
    pthread_mutex_unlock(&e->catalog_lock);
    engine_leave(e);
    return status;
}

vel_status catalog_rename(vel_engine *e, const char *name, size_t name_size, const char *new_name,
                          size_t new_size, vel_error *error) {
    vel_status status;
    bool defragmented = false;
    do status = try_rename(e, name, name_size, new_name, new_size, error);
    while (status == VEL_E_MEMORY_LIMIT && reclaim_memory(e, &defragmented));
    return status;
}

static void free_block(vel_engine *e, vel_collection *c, vel_ref ref) {
    uint8_t *block = slab_at(&e->slab, ref);
    bool cold = block_is_cold(e, block), expires = false;
    if (e->directory) {
        uint64_t header = block_header(block);
        vel_segment *s = log_segment(&e->log, header & BLOCK_ADDRESS);
        s->live_bytes -= block_bytes(header);
        s->live_count--;
        expires = header & BLOCK_EXPIRES;
    } else {
        expires = record_expiry(block_record(e, block)) != 0;
    }
    if (expires) e->expiry.live--;
    if (e->options.bounded && !cold) cache_remove(e, c, ref);
    slab_free(&e->slab, ref);
}

/* Free the blocks and the hash table of a dropped collection, one leaf at a time so that writers
 * are not stalled. */
static void collection_clear(vel_engine *e, vel_collection *c) {
    uint64_t *slots = malloc(TABLE_WALK_MIN * sizeof *slots);
    uint64_t cursor = 0;
    bool done = slots == NULL;  /* without memory for the walk the blocks stay until close */
    epoch_wait();
    column_cache_free(e, c);
    while (!done) {
        commit_lock_take(&e->commit_lock);
        /* Documents that are not resident also count as live in their segments. */
        uint64_t end = cursor >> 32;
        if (partitions_fault_in_next(e, c, &end, NULL)) partitions_set_resident(c);
        size_t count = partitions_walk(c, &cursor, end, slots, &done);
        work_examine(count);
        /* Remove visited slots, or the table would grow with each fault-in. But a walk that has
         * stopped within a tag needs its leaf unchanged. */
        bool removes = c->partitions && c->partitions->left && !(uint32_t)cursor;
        for (size_t i = 0; i < count; i++) {
            if (removes) table_remove(&c->table, slots[i], table_slot_ref(slots[i]));
            free_block(e, c, table_slot_ref(slots[i]));
        }
        commit_lock_release(&e->commit_lock);
        if (commit_lock_is_wanted(&e->commit_lock)) background_yield();
    }
    if (slots) {
        commit_lock_take(&e->commit_lock);
        index_drop_all(e, c);
        table_close(&c->table);
        tag_filter_free(e, c);
        ids_close(c);
        slab_uncharge(&e->slab, c->names_charged + catalog_own_memory(c->name_size));
        c->names_charged = 0;
        commit_lock_release(&e->commit_lock);
    }
    free(slots);
}

void catalog_mark_dropped(vel_engine *e, vel_collection *c) {
    engine_requires_lock(e);
    leaf_lock(&e->lookup_lock);
    atomic_set_release(&c->dropped, 1);
    catalog_remove(e, c);
    pthread_mutex_unlock(&e->lookup_lock);
    waiters_wake_all(e, c);
    watchers_note(e, c, e->log.seq + 1);
    replica_add_checksum(e, c, -c->checksum);
    expiry_close(&e->expiry, &c->expiry);
    expiries_uncharge(e);
    expiries_update_next(e);
    atomic_set_relaxed(&e->keyspaces.stale, true);
    e->compaction_next = 0;  /* a pass that failed for lack of space may succeed now */
}

void catalog_clear(vel_engine *e, vel_collection *c) {
    changes_wake(e);
    collection_clear(e, c);
    background_wake_flusher(e);  /* the runs and the run manifest are stale now */
}

vel_status catalog_drop(vel_engine *e, const char *name, size_t name_size, vel_collection **out,
                        vel_error *error) {
    vel_status status = engine_enter(e);
    if (status) return status;
    lock_catalog(e);
    commit_lock_take(&e->commit_lock);
    vel_collection *c = *out = catalog_by_name(e, name, name_size);
    if (c) atomic_add_relaxed(&c->handles, 1);
    if (!c) status = VEL_NOT_FOUND;
    else if (atomic_get_relaxed(&e->log.failed))
        status = log_refuse(&e->log, error);
    commit_lock_release(&e->commit_lock);
    if (!status) status = list_collection(e, c, false, error);
    if (!status) {
        commit_lock_take(&e->commit_lock);
        catalog_mark_dropped(e, c);
        commit_lock_release(&e->commit_lock);
        catalog_clear(e, c);
    }
    pthread_mutex_unlock(&e->catalog_lock);
    engine_leave(e);
    if (!status) background_wake_flusher(e);  /* to release memory, and to consider compaction */
    return status;
}

/* --- replace ---------------------------------------------------------------------------------- */

/* Like change_store, but the disk comes first: a write to the copy would be lost if that failed. */
static vel_status replacement_store(vel_engine *e, const replacement *r, catalog_name *name,
                                    vel_error *error) {
    mark_catalog();
    vel_status status = e->directory ? log_sync_all(&e->log, &e->commit_lock, error) : VEL_OK;
    if (status) return status;
    catalog_lock_manifest(e);
    if (e->directory) {
        bool in_place = false;
        status = record_result(e, store(e, false, r, &in_place, error), error);
        if (status && in_place && store(e, false, NULL, NULL, &(vel_error){0}))
            log_fail(&e->log, error);
    }
    if (!status) {
        /* Both have the name for a moment, so a lookup always finds one of them. */
        commit_lock_take(&e->commit_lock);
        uint64_t checksum = r->copy->checksum;  /* it counts once the copy has the name */
        replica_add_checksum(e, r->copy, -checksum);
        leaf_lock(&e->lookup_lock);
        catalog_swap_name(e, r->copy, name);
        r->c->listed = false;
        pthread_mutex_unlock(&e->lookup_lock);
        replica_add_checksum(e, r->copy, checksum);
        catalog_mark_dropped(e, r->c);
        commit_lock_release(&e->commit_lock);
    }
    catalog_unlock_manifest(e);
    return status;
}

vel_status catalog_replace(vel_engine *e, vel_collection *c, vel_collection *copy,
                           vel_error *error) {
    catalog_name name;
    vel_status status = engine_enter(e);
    if (status) return status;
    lock_catalog(e);
    commit_lock_take(&e->commit_lock);
    if (c->dropped || copy->dropped) status = VEL_NOT_FOUND;
    else if (atomic_get_relaxed(&e->log.failed)) status = log_refuse(&e->log, error);
    else status = catalog_copy_name(e, c->name, c->name_size, name_is_native(copy->name), &name);
    commit_lock_release(&e->commit_lock);
    if (!status) {
        status = replacement_store(e, &(replacement){c, copy}, &name, error);
        commit_lock_take(&e->commit_lock);
        catalog_retire_name(e, name);
        commit_lock_release(&e->commit_lock);
    }
    if (!status) catalog_clear(e, c);
    pthread_mutex_unlock(&e->catalog_lock);
    engine_leave(e);
    return status;
}
