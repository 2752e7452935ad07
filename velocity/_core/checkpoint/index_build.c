/* index_build.c: creates indexes, concurrently with writers or at open. See index_build.h. */
#include "checkpoint/index_build.h"

#include "checkpoint/checkpoint.h"
#include "db/wake.h"
#include "index/index_list.h"
#include "index/index_pending.h"
#include "keydir/evict.h"
#include "replay/tail.h"
#include "write/apply.h"
#include "write/cache_mode.h"

#define CHECKPOINT_MIN 65536u  /* entries; a smaller index is cheap to rebuild */

vel_status index_name_document(vel_status status, const uint8_t *record, vel_error *error) {
    char why[VEL_WHAT_MAX];
    int size = record_id_size(record) < 100 ? record_id_size(record) : 100;
    if (status != VEL_E_UNINDEXABLE) return status;
    memcpy(why, error->what, sizeof why);
    return vel_fail(error, status, 0, NULL, 0, "%.200s (document '%.*s')", why, size,
                    (const char *)record_id(record));
}

vel_status index_build_status(const vel_engine *e, const vel_index *ix) {
    engine_requires_lock(e);
    if (atomic_get_relaxed(&e->closing)) return VEL_E_CLOSED;
    if (ix->pending && ix->pending->rejection.status) return VEL_NOT_FOUND;
    /* A dropped collection frees its documents before its indexes. */
    return index_state_of(ix) == INDEX_DROPPED || ix->collection->dropped ? VEL_NOT_FOUND : VEL_OK;
}

/* Register a new index. From now on writers maintain it for the tags below `covered`.
 * Requires: commit_lock. */
static vel_status begin(vel_engine *e, vel_collection *c, const index_definition *d,
                        uint64_t covered, vel_index **out, vel_error *error) {
    vel_status status = index_new(c, d, out, error);
    if (status) return status;
    (*out)->covered = covered;
    status = index_register(e, c, *out);
    if (status) index_release(*out);
    return status;
}

/* Check the uniqueness of writes from now on. Requires: the index covers all documents. */
static vel_status begin_checking(vel_engine *e, vel_index *ix, vel_error *error) {
    commit_lock_take(&e->commit_lock);
    if (index_state_of(ix) != INDEX_DROPPED) atomic_set_release(&ix->state, INDEX_CHECKING);
    commit_lock_release(&e->commit_lock);
    /* A rolled-back write would stay in an index that covered its document only after the write. */
    return engine_wait_synced(e, atomic_get_acquire(&e->log.seq), error);
}

/* Make the index available to readers, or remove it after a failure. Requires: commit_lock, which
 * it releases. */
static vel_status finish(vel_engine *e, vel_index *ix, vel_status status) {
    if (!status) status = index_build_status(e, ix);
    if (status) index_remove(e, ix);
    else index_set_ready(e, ix);
    /* Recovery after a crash would rebuild the index unless the run manifest lists it. */
    bool lists = !status && ix->tree.write_buffer && ix->tree.count >= CHECKPOINT_MIN;
    if (lists) atomic_set_relaxed(&e->keyspaces.stale, true);
    evict_request(e);
    evict_if_needed(e);
    commit_lock_release(&e->commit_lock);
    if (lists) background_wake_checkpointer(e);
    return status;
}

/* --- concurrently with writers ---------------------------------------------------------------- */

struct index_builder {
    vel_engine *e;
    vel_index *ix;          /* referenced */
    index_grower *grower;   /* NULL once the build has ended */
    index_search *search;   /* NULL until the index covers all documents */
    uint64_t work;
    bool complete, created;
};

/* Requires: commit_lock. */
static vel_status open_builder(vel_engine *e, vel_collection *c, const index_definition *d,
                               index_builder *b, vel_error *error) {
    *b = (index_builder){.e = e};
    vel_status status = begin(e, c, d, 0, &b->ix, error);
    if (status || (b->grower = index_grower_open(e, b->ix))) return status;
    index_remove(e, b->ix);
    index_release(b->ix);
    return VEL_E_NOMEM;
}

/* End a build as `finish` does, unless it has ended. */
static vel_status end_build(index_builder *b, vel_status status) {
    if (!b->grower) return status;
    index_search_close(b->search);
    commit_lock_take(&b->e->commit_lock);
    if (!status) status = index_build_status(b->e, b->ix);
    if (!status && index_is_tentative(b->ix) && index_named(b->ix->collection, b->ix->name))
        status = VEL_MISMATCH;
    index_grower_close(b->grower);
    b->grower = NULL;
    return finish(b->e, b->ix, status);
}

static vel_status step(index_builder *b, vel_error *error) {
    if (b->search) return index_search_step(b->search, &b->work, error);
    vel_status status = index_grow(b->grower, &b->work, error);
    if (status != VEL_END || (status = begin_checking(b->e, b->ix, error))) return status;
    /* A read-only engine builds only the owner's indexes. A search could only reject valid data:
     * after the clock is set back, an expired document is live again, although another one has
     * taken its key. */
    if (!b->ix->unique || b->e->options.read_only) return VEL_END;
    return (b->search = index_search_open(b->e, b->ix)) ? VEL_OK : VEL_E_NOMEM;
}

static vel_status advance(index_builder *b, uint64_t work, vel_error *error) {
    vel_status status = b->complete ? VEL_END : VEL_OK;
    while (!status && b->work < work) status = step(b, error);
    b->complete = status == VEL_END;
    return status;
}

/* Take the remaining steps, and end the build. */
static vel_status complete(index_builder *b, vel_error *error) {
    vel_status status = advance(b, UINT64_MAX, error);
    return end_build(b, status == VEL_END ? VEL_OK : status);
}

/* Complete a tentative index, if there is one. A failure may stem from a document that has changed
 * since, so it decides nothing. */
static bool complete_tentative(vel_engine *e, vel_collection *c, const index_definition *d,
                               vel_index **out) {
    vel_error error;
    commit_lock_take(&e->commit_lock);
    vel_index *ix = index_named(c, d->name) ? NULL : index_find_tentative(c, d);
    index_builder *b = ix ? ix->pending->tentative : NULL;
    commit_lock_release(&e->commit_lock);
    if (!b) return false;
    vel_status status = complete(b, &error);
    if (status == VEL_E_UNIQUE) index_conflict_free(error.conflict);
    if (status) return false;
    b->created = true;
    atomic_add_relaxed(&ix->holds, 1);
    *out = ix;
    return true;
}

static vel_status create_new(vel_engine *e, vel_collection *c, const index_definition *d,
                             vel_index **out, vel_error *error) {
    index_builder b;
    commit_lock_take(&e->commit_lock);
    vel_status status = index_named(c, d->name) ? VEL_MISMATCH : open_builder(e, c, d, &b, error);
    commit_lock_release(&e->commit_lock);
    if (status) return status;
    status = complete(&b, error);
    if (status) index_release(b.ix);
    else *out = b.ix;
    return status;
}

static vel_status create_once(vel_engine *e, vel_collection *c, const index_definition *d,
                              vel_index **out, vel_error *error) {
    vel_status status = engine_enter(e);
    if (status) return status;
    if (!complete_tentative(e, c, d, out)) status = create_new(e, c, d, out, error);
    engine_leave(e);
    return status;
}

vel_status index_create(vel_engine *e, vel_collection *c, const index_definition *d,
                        vel_index **out, vel_error *error) {
    vel_status status;
    bool defragmented = false;
    do status = create_once(e, c, d, out, error);
    while (status == VEL_E_MEMORY_LIMIT && reclaim_memory(e, &defragmented));
    return status;
}

vel_status index_builder_open(vel_engine *e, vel_collection *c, const index_definition *d,
                              index_builder **out, vel_index **index, vel_error *error) {
    index_builder *b = malloc(sizeof *b);
    if (!b) return VEL_E_NOMEM;
    commit_lock_take(&e->commit_lock);
    vel_status status = open_builder(e, c, d, b, error);
    if (!status) b->ix->pending->tentative = b;
    commit_lock_release(&e->commit_lock);
    if (status) {
        free(b);
        return status;
    }
    atomic_add_relaxed(&b->ix->holds, 1);
    *out = b;
    *index = b->ix;
    return VEL_OK;
}

/* Return the error of a write that has ended the build, or else `status`. */
static vel_status take_rejection(index_builder *b, vel_status status, vel_error *error) {
    commit_lock_take(&b->e->commit_lock);
    vel_error *rejection = &b->ix->pending->rejection;
    if (rejection->status) {
        if (status == VEL_E_UNIQUE) index_conflict_free(error->conflict);
        *error = *rejection;
        rejection->conflict = NULL;
        status = rejection->status;
    }
    commit_lock_release(&b->e->commit_lock);
    return status;
}

vel_status index_builder_advance(index_builder *b, uint64_t work, vel_error *error) {
    if (!b->grower) return VEL_NOT_FOUND;
    vel_status status = engine_enter(b->e);
    if (status) return status;
    status = take_rejection(b, advance(b, work, error), error);
    if (status && status != VEL_END) status = end_build(b, status);
    engine_leave(b->e);
    return status;
}

bool index_builder_is_open(const index_builder *b) { return b->grower != NULL; }

bool index_builder_close(index_builder *b) {
    bool created = b->created;
    if (b->grower) {
        index_search_close(b->search);
        commit_lock_take(&b->e->commit_lock);
        index_remove(b->e, b->ix);
        index_grower_close(b->grower);
        commit_lock_release(&b->e->commit_lock);
    }
    index_release(b->ix);
    free(b);
    return created;
}

/* --- at open ---------------------------------------------------------------------------------- */

/* Adopt an index from the runs, if they contain it. */
static bool adopt(vel_engine *e, vel_index *ix) {
    const run_manifest_tree *x = keyspaces_adopt(e, &ix->tree, ix->collection->id, ix->definition);
    vel_error error;
    /* After a crash, the old definition hash could belong to a different, dropped index. */
    if (!x && e->keyspaces.closed_cleanly)
        x = keyspaces_adopt(e, &ix->tree, ix->collection->id, ix->old_definition);
    if (!x) return false;
    uint64_t count = x->count;
    ix->lists = (index_multikey_state){x->fields, x->documents, x->ever, false};
    index_set_ready(e, ix);
    e->keyspaces.replaying = e->keyspaces.tail != NULL;
    vel_status status = e->keyspaces.tail ? tail_index(e, ix, &count, &error) : VEL_OK;
    e->keyspaces.replaying = false;
    if (!status) {
        btree_begin_unloaded(&ix->tree, count);
        return true;
    }
    ix->lists = (index_multikey_state){0};
    atomic_set_release(&ix->state, INDEX_BUILDING);
    keyspaces_add(e, &ix->tree);
    return false;
}

/* Load the adopted indexes, so that writes cannot take the memory that reads and deletes need for
 * them. After a read error, the call that needs the missing range reports it. */
static void load_adopted(vel_engine *e) {
    engine_requires_lock(e);
    btree_unloaded at;
    for (uint32_t i = 0; i < e->alive_count; i++) {
        const vel_collection *c = e->alive[i];
        for (uint32_t n = 0; c->indexes && n < c->indexes->count; n++) {
            vel_index *ix = c->indexes->at[n];
            at.low_size = 0;
            while (!keyspaces_fault_in_some(e, &ix->tree, &ix->latch, &at, NULL)) {}
        }
    }
}

vel_status index_create_all(vel_engine *e, vel_collection *c, const index_definition *d,
                            size_t count, vel_error *error) {
    vel_status status = engine_enter(e);
    if (status) return status;
    vel_index **indexes = calloc(count + 1, sizeof *indexes);
    size_t begun = 0;
    if (!indexes) status = VEL_E_NOMEM;
    commit_lock_take(&e->commit_lock);
    e->slab.soft = true;
    bool was_waiting = e->keyspaces.waiting;
    while (!status && begun < count) {
        if (index_named(c, d[begun].name)) status = VEL_MISMATCH;
        else if (!(status = begin(e, c, &d[begun], TABLE_TAGS, &indexes[begun], error))) begun++;
    }
    size_t adopted = 0;
    for (size_t i = 0; !status && i < begun; i++) adopted += adopt(e, indexes[i]);
    if (!status && adopted < begun) status = index_fill(e, c, error);
    keyspaces_adopted(e, c->id);
    if (!status && !e->keyspaces.waiting) status = checkpoint_end_tail(e, error);
    if (!status && e->slab.budget && was_waiting && !e->keyspaces.waiting) load_adopted(e);
    e->slab.soft = e->options.soft_limit;
    commit_lock_release(&e->commit_lock);
    for (size_t i = 0; i < begun; i++) {
        if (status || index_state_of(indexes[i]) != INDEX_READY) {
            if (!status) status = begin_checking(e, indexes[i], error);
            commit_lock_take(&e->commit_lock);
            status = finish(e, indexes[i], status);
        }
        index_release(indexes[i]);
    }
    free(indexes);
    engine_leave(e);
    return status;
}
