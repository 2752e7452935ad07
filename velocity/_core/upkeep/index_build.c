/* index_build.c: creates indexes, beside writers or when a database is opened. See index_build.h.
 */
#include "upkeep/index_build.h"

#include "db/block.h"
#include "db/read.h"
#include "db/shed.h"
#include "db/sweep.h"
#include "db/wake.h"
#include "index/index_list.h"
#include "upkeep/keep.h"
#include "upkeep/tail.h"
#include "write/apply.h"
#include "write/drop.h"

#define BUILD_SLICE 64u                  /* documents indexed under commit_lock at a time */
#define WAY_SLICES 2u                    /* of documents on disk, until writers have a turn */
#define BUILD_PINNED ((size_t)64 << 10)  /* documents read while pinned */

typedef struct {
    vel_engine *e;
    vel_index *ix;
    vel_buffer cold;          /* a record on disk */
    vel_error *error;
} builder;

vel_status index_name_document(vel_status status, const uint8_t *record, vel_error *error) {
    char why[VEL_WHAT_MAX];
    int size = record_id_size(record) < 100 ? record_id_size(record) : 100;
    if (status != VEL_E_UNFIT) return status;
    memcpy(why, error->what, sizeof why);
    return vel_fail(error, status, 0, NULL, 0, "%.200s (document %.*s)", why, size,
                    (const char *)record_id(record));
}

/* --- building beside writers ----------------------------------------------------------------- */

typedef struct { const vel_engine *e; vel_buffer hashes; } collector;

/* sweep_visit */
static vel_status collect_hash(void *context, const uint8_t *record, uint64_t header) {
    (void)header;
    collector *x = context;
    uint64_t hash = engine_hash(x->e, record_id(record), record_id_size(record));
    vel_status status = buffer_reserve(&x->hashes, sizeof hash);
    if (status) return status;
    store_u64(x->hashes.data + x->hashes.size, hash);
    x->hashes.size += sizeof hash;
    return VEL_OK;
}

static vel_status insert_keys(vel_index *ix, const index_keys *keys, uint64_t hash) {
    uint8_t entry[INDEX_ENTRY_MAX];
    vel_status status = btree_reserve(&ix->tree, keys->count);
    if (status) return status;
    if (keys->lists) index_lists_add(ix, keys->lists);
    latch_close(&ix->latch);
    for (size_t i = 0; i < keys->count; i++) {
        const index_spot *spot = &index_keys_spots(keys)[i];
        memcpy(entry, keys->bytes.data + spot->at, spot->size);
        store_u64(entry + spot->size, __builtin_bswap64(hash));
        btree_insert(&ix->tree, entry, spot->size + INDEX_HASH_SIZE);
    }
    latch_open(&ix->latch);
    return VEL_OK;
}

/* All documents of a hash as they are now. Requires: commit_lock. */
static vel_status insert_hash(builder *w, uint64_t hash, index_keys *keys) {
    engine_requires_lock(w->e);
    vel_engine *e = w->e;
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    vel_status status = VEL_OK;
    table_probe_begin(&w->ix->collection->table, hash, &probe);
    while (!status && (ref = table_probe_next(&probe, &position))) {
        const uint8_t *block = slab_at(&e->slab, ref), *record = block_record(e, block);
        if (block_is_cold(e, block)) {  /* the page cache has it: the walk has just read it */
            size_t at;
            w->cold.size = 0;
            status = engine_read_location(e, block_header(block), &w->cold, &at, w->error);
            if (status) break;
            record = w->cold.data + at;
        }
        if (engine_hash(e, record_id(record), record_id_size(record)) != hash) continue;
        vel_record r;
        record_read(record, &r);
        status = index_keys_of(w->ix, r.body, r.body_size, keys, w->error);
        if (!status) status = insert_keys(w->ix, keys, hash);
        else status = index_name_document(status, record, w->error);
    }
    return status;
}

static vel_status insert_hashes(builder *w, const vel_buffer *hashes) {
    size_t count = hashes->size / sizeof(uint64_t);
    bool reads_disk = atomic_get_relaxed(&w->e->has_cold);
    vel_status status = VEL_OK;
    index_keys keys;
    index_keys_open(&keys);
    for (size_t i = 0; i < count && !status;) {
        pthread_mutex_lock(&w->e->commit_lock);
        status = index_wanted(w->e, w->ix);
        for (size_t n = 0; n < BUILD_SLICE && i < count && !status; n++, i++)
            status = insert_hash(w, load_u64(hashes->data + i * sizeof(uint64_t)), &keys);
        pthread_mutex_unlock(&w->e->commit_lock);
        if (keep_is_full(w->e)) background_wake_keeper(w->e);
        if (reads_disk && i % (WAY_SLICES * BUILD_SLICE) == 0) background_give_way();
    }
    index_keys_free(&keys);
    return status;
}

static vel_status build_beside_writers(builder *w) {
    collector x = {.e = w->e};
    vel_sweep sweep;
    vel_status status = sweep_open(&sweep, w->e, w->ix->collection, false, w->error);
    while (!status && !sweep.done) {
        x.hashes.size = 0;
        status = sweep_next(&sweep, BUILD_PINNED, collect_hash, &x);
        if (!status) status = insert_hashes(w, &x.hashes);
    }
    sweep_close(&sweep);
    buffer_free(&x.hashes);
    return status;
}

/* --- creating -------------------------------------------------------------------------------- */

/* Make the index ready for readers, or remove it. */
static vel_status finish(builder *w, vel_status status) {
    vel_engine *e = w->e;
    buffer_free(&w->cold);
    if (!status) status = index_check_unique(e, w->ix, w->error);
    pthread_mutex_lock(&e->commit_lock);
    if (!status) status = index_wanted(w->e, w->ix);
    if (status) index_remove(e, w->ix);
    else atomic_set_release(&w->ix->state, INDEX_READY);
    shed_soon(e);
    shed(e);
    pthread_mutex_unlock(&e->commit_lock);
    return status;
}

/* A new index on the list: writers maintain it from now on. */
static vel_status begin(vel_engine *e, vel_collection *c, const index_definition *d,
                        vel_index **out, vel_error *error) {
    vel_status status = index_new(c, d, out, error);
    if (status) return status;
    pthread_mutex_lock(&e->commit_lock);
    status = index_enlist(e, c, *out);
    pthread_mutex_unlock(&e->commit_lock);
    if (status) index_release(*out);
    return status;
}

vel_status index_create(vel_engine *e, vel_collection *c, const index_definition *d,
                        vel_index **out, vel_error *error) {
    vel_status status = engine_enter(e);
    if (status) return status;
    builder w = {.e = e, .error = error};
    status = begin(e, c, d, &w.ix, error);
    if (!status) {
        /* What was written before the index was on the list would be undone without it. */
        status = engine_wait_synced(e, atomic_get_acquire(&e->log.seq), error);
        if (!status) status = build_beside_writers(&w);
        if ((status = finish(&w, status))) index_release(w.ix);
    }
    engine_leave(e);
    if (status == VEL_E_MEMORY_LIMIT && drop_part(e)) return index_create(e, c, d, out, error);
    if (!status) *out = w.ix;
    return status;
}

/* Take an index over from the runs, if they have it. */
static bool take(vel_engine *e, vel_index *ix) {
    const listed_tree *x = spaces_take(e, &ix->tree, ix->collection->id, ix->definition);
    vel_error error;
    if (!x) return false;
    uint64_t count = x->count;
    ix->lists = (index_lists){x->fields, x->documents, x->ever, false};
    atomic_set_release(&ix->state, INDEX_READY);
    e->spaces.replaying = e->spaces.tail != NULL;
    vel_status status = e->spaces.tail ? tail_index(e, ix, &count, &error) : VEL_OK;
    e->spaces.replaying = false;
    if (!status) {
        btree_begin_gap(&ix->tree, count);
        return true;
    }
    ix->lists = (index_lists){0};
    atomic_set_release(&ix->state, INDEX_BUILDING);
    spaces_add(e, &ix->tree);
    return false;
}

vel_status index_create_all(vel_engine *e, vel_collection *c, const index_definition *d,
                            size_t count, vel_error *error) {
    vel_status status = engine_enter(e);
    if (status) return status;
    vel_index **made = calloc(count + 1, sizeof *made);
    size_t begun = 0;
    if (!made) status = VEL_E_NOMEM;
    while (!status && begun < count)
        if (!(status = begin(e, c, &d[begun], &made[begun], error))) begun++;
    pthread_mutex_lock(&e->commit_lock);
    size_t taken = 0;
    for (size_t i = 0; !status && i < begun; i++) taken += take(e, made[i]);
    if (!status && taken < begun) status = index_fill(e, c, error);
    spaces_taken(e, c->id);
    if (!status && !e->spaces.waiting) status = keep_end_tail(e, error);
    pthread_mutex_unlock(&e->commit_lock);
    for (size_t i = 0; i < begun; i++) {
        builder w = {.e = e, .ix = made[i], .error = error};
        if (status || index_state_of(w.ix) != INDEX_READY) {
            vel_status finished = finish(&w, status);
            if (!status) status = finished;
        }
        index_release(made[i]);
    }
    free(made);
    engine_leave(e);
    return status;
}
