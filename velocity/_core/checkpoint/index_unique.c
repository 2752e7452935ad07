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

#define STEP_ENTRIES 1024u  /* entries read per acquisition of commit_lock, without writers */
#define ENTRIES_PER_DOCUMENT 8u  /* entries that cost as much to compare as a document to index */

typedef struct {
    index_conflict *first, **last;
    size_t count;
} conflicts;

struct index_search {
    vel_engine *e;
    vel_index *ix;
    vel_buffer cold;   /* buffer for a cold record */
    vel_pace pace;
    uint64_t left;     /* entries that the step may still read; commit_lock is held unless 0 */
    index_cursor cursor;
    vel_buffer keys;
    uint8_t last[INDEX_KEY_MAX];  /* the key before the cursor */
    uint32_t last_size;
    uint64_t last_hash;           /* of a document with that key; a live one, if there is any */
    conflicts found;
    vel_error *error;
};
typedef index_search search;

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

/* Compare the next adjacent entries. Documents with the same key are consecutive, but include
 * expired ones, which do not conflict. Returns VEL_END after the last. */
static vel_status compare_some(search *w, uint64_t *work) {
    uint64_t hashes[INDEX_SLICE];
    size_t count;
    int64_t now = engine_now(w->e);
    w->keys.size = 0;
    vel_status status = scan(w, &w->cursor, hashes, &count, &w->keys);
    if (status || !count) return status ? status : VEL_END;
    *work += count / ENTRIES_PER_DOCUMENT;
    const uint8_t *at = w->keys.data;
    for (size_t i = 0; i < count && !status; i++) {
        uint32_t size = load_u32(at);
        bool keep_last = size == w->last_size && memcmp(w->last, at + 4, size) == 0;
        if (keep_last)
            status =
                add_conflict(w, w->last, size, w->last_hash, hashes[i], now, &w->found, &keep_last);
        memcpy(w->last, at + 4, size);
        w->last_size = size;
        if (!keep_last) w->last_hash = hashes[i];
        if (!status && w->found.count == INDEX_CONFLICTS_MAX) status = VEL_END;
        at += 4 + size;
    }
    return status;
}

index_search *index_search_open(vel_engine *e, vel_index *ix) {
    search *w = calloc(1, sizeof *w);
    if (!w) return NULL;
    w->e = e;
    w->ix = ix;
    w->last_size = UINT32_MAX;
    w->found.last = &w->found.first;
    index_cursor_open(&w->cursor, ix, NULL, 0, NULL, 0, false);
    return w;
}

vel_status index_search_step(index_search *w, uint64_t *work, vel_error *error) {
    vel_status status;
    w->error = error;
    do status = compare_some(w, work);
    while (!status && w->left);
    advance_step(w, w->left);
    if (status != VEL_END || !w->found.count) return status ? status : index_build_limits(w->e);
    index_conflict *first = w->found.first;
    w->found = (conflicts){NULL, &w->found.first, 0};
    return index_refuse(w->ix, first, error);
}

void index_search_close(index_search *w) {
    if (!w) return;
    index_conflict_free(w->found.first);
    buffer_free(&w->keys);
    buffer_free(&w->cold);
    free(w);
}
