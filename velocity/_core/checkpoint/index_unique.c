/* index_unique.c: searches a newly built unique index for duplicate keys. See index_build.h. */
#include "checkpoint/index_build.h"
#include "base/pace.h"
#include "db/block.h"
#include "db/engine.h"
#include "db/wake.h"
#include "index/index_list.h"
#include "keydir/evict.h"
#include "keydir/partition.h"
#include "keydir/read.h"
#include "write/apply.h"

#define STEP_ENTRIES 1024u  /* entries read per acquisition of commit_lock, without writers */

typedef struct {
    vel_engine *e;
    vel_index *ix;
    vel_buffer cold;   /* buffer for a cold record */
    vel_pace pace;
    uint64_t left;     /* entries that the step may still read; commit_lock is held unless 0 */
    vel_error *error;
} search;

typedef struct {
    index_conflict *first, **last;
    size_t count;
} conflicts;

/* Take commit_lock, unless a step holds it. */
static void begin_step(search *w) {
    const vel_collection *c = w->ix->collection;
    if (w->left) return;
    commit_lock_take(&w->e->commit_lock);
    uint64_t gain = PACE_GAIN + w->ix->tree.count / (c->documents + 1);  /* + entries per write */
    w->left = STEP_ENTRIES + pace_catch_up(&w->pace, collection_changes(c), gain);
}

/* Account for entries read, and end the step when it has none left. */
static void advance_step(search *w, uint64_t entries) {
    if (!w->left) return;
    w->left -= entries < w->left ? entries : w->left;
    if (w->left) return;
    commit_lock_release(&w->e->commit_lock);
    background_yield();
}

/* Append the id of an unexpired document with this hash to *ids. Returns VEL_END if there is none.
 * Requires: commit_lock. */
static vel_status live_id(search *w, uint64_t hash, int64_t now, vel_buffer *ids) {
    engine_requires_lock(w->e);
    vel_engine *e = w->e;
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    vel_status loaded;
    while ((loaded = partitions_fault_in(e, w->ix->collection, hash, false, w->error)))
        if (loaded != VEL_BUSY) return loaded;
    table_probe_begin(&w->ix->collection->table, hash, &probe);
    while ((ref = table_probe_next(&probe, &position))) {
        const uint8_t *record;
        vel_status status =
            engine_read_block(e, slab_at(&e->slab, ref), &w->cold, &record, w->error);
        if (status) return status;
        uint16_t size = record_id_size(record);
        if (engine_hash(e, record_id(record), size) != hash) continue;
        int64_t expiry = record_expiry(record);
        if (expiry && expiry <= now) continue;
        status = buffer_reserve(ids, size);
        if (status) return status;
        memcpy(ids->data + ids->size, record_id(record), size);
        ids->size += size;
        return VEL_OK;
    }
    return VEL_END;
}

/* Given two entries with the same key, add a conflict if both still exist and their documents are
 * live. *first_live is set to whether that holds for `a`. */
static vel_status add_conflict(search *w, const uint8_t *key, uint32_t size, uint64_t a, uint64_t b,
                               int64_t now, conflicts *found, bool *first_live) {
    uint8_t entry[INDEX_ENTRY_MAX];
    vel_buffer ids = {0};
    size_t split = 0;
    memcpy(entry, key, size);
    begin_step(w);
    vel_status status = index_build_status(w->e, w->ix);
    uint64_t hashes[2] = {a, b};
    for (int i = 0; i < 2 && !status; i++) {
        split = ids.size;
        index_store_hash(entry + size, hashes[i]);
        do status = index_fault_in(w->e, w->ix, key, size, hashes[i], false, w->error);
        while (status == VEL_BUSY);
        if (!status)
            status = btree_has(&w->ix->tree, entry, size + INDEX_HASH_SIZE)
                         ? live_id(w, hashes[i], now, &ids) : VEL_END;
        if (!i) *first_live = !status;
    }
    advance_step(w, INDEX_SLICE);  /* reading the documents costs about as much */
    if (!status) {
        status = index_conflict_make(key, size, ids.data, split, ids.data + split,
                                     ids.size - split, found->last);
        if (!status) {
            found->last = &(*found->last)->next;
            found->count++;
        }
    }
    buffer_free(&ids);
    return status == VEL_END ? VEL_OK : status;
}

/* Read the cursor's next entries, faulting them in if necessary. */
static vel_status scan(search *w, index_cursor *cursor, uint64_t *hashes, size_t *count,
                       vel_buffer *keys) {
    vel_status status = index_scan(cursor, hashes, INDEX_SLICE, count, keys);
    while (status == VEL_BUSY) {
        if (atomic_get_relaxed(&w->e->closing)) return VEL_E_CLOSED;
        begin_step(w);
        evict_if_needed(w->e);
        if ((status = index_fault_in_next(w->e, cursor, w->error)) < 0) break;
        status = index_scan(cursor, hashes, INDEX_SLICE, count, keys);  /* before an eviction */
        advance_step(w, 1);
    }
    advance_step(w, *count);
    return status;
}

/* Compare adjacent entries across the whole index. Documents with the same key are consecutive, but
 * include expired ones, which do not conflict. */
static vel_status find_conflicts(search *w, conflicts *found) {
    index_cursor cursor;
    uint64_t hashes[INDEX_SLICE], last_hash = 0;
    uint8_t last[INDEX_KEY_MAX];
    uint32_t last_size = UINT32_MAX;
    vel_buffer keys = {0};
    size_t count;
    vel_status status;
    int64_t now = engine_now(w->e);
    index_cursor_open(&cursor, w->ix, NULL, 0, NULL, 0, false);
    while (!(status = scan(w, &cursor, hashes, &count, &keys)) && count) {
        const uint8_t *at = keys.data;
        for (size_t i = 0; i < count && !status && found->count < INDEX_CONFLICTS_MAX; i++) {
            uint32_t size = load_u32(at);
            bool keep_last = size == last_size && memcmp(last, at + 4, size) == 0;
            if (keep_last)
                status = add_conflict(w, last, size, last_hash, hashes[i], now, found, &keep_last);
            memcpy(last, at + 4, size);
            last_size = size;
            if (!keep_last) last_hash = hashes[i];
            at += 4 + size;
        }
        keys.size = 0;
        if (!status && !w->left) status = index_build_limits(w->e);
        if (status || found->count == INDEX_CONFLICTS_MAX) break;
    }
    advance_step(w, w->left);
    buffer_free(&keys);
    return status;
}

vel_status index_build_status(const vel_engine *e, const vel_index *ix) {
    engine_requires_lock(e);
    if (atomic_get_relaxed(&e->closing)) return VEL_E_CLOSED;
    /* A dropped collection frees its documents before its indexes. */
    return index_state_of(ix) == INDEX_DROPPED || ix->collection->dropped ? VEL_NOT_FOUND : VEL_OK;
}

vel_status index_check_unique(vel_engine *e, vel_index *ix, bool committed, vel_error *error) {
    search w = {.e = e, .ix = ix, .error = error};
    conflicts found = {NULL, &found.first, 0};
    commit_lock_take(&e->commit_lock);
    if (index_state_of(ix) != INDEX_DROPPED) atomic_set_release(&ix->state, INDEX_CHECKING);
    commit_lock_release(&e->commit_lock);
    /* A rolled-back write would stay in an index that covered its document only after the write. */
    vel_status status = engine_wait_synced(e, atomic_get_acquire(&e->log.seq), error);
    if (status || !ix->unique || committed) return status;
    status = find_conflicts(&w, &found);
    buffer_free(&w.cold);
    if (!status && found.count) return index_refuse(ix, found.first, error);
    index_conflict_free(found.first);
    return status;
}
