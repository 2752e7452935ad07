/* index_build.c: creates indexes, concurrently with writers or at open. See index_build.h. */
#include "checkpoint/index_build.h"

#include "checkpoint/checkpoint.h"
#include "db/wake.h"
#include "index/index_list.h"
#include "keydir/evict.h"
#include "replay/tail.h"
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

/* Make the index available to readers, or remove it after a failure. `committed`: as for
 * index_check_unique. */
static vel_status finish(vel_engine *e, vel_index *ix, bool committed, vel_status status,
                         vel_error *error) {
    if (!status) status = index_check_unique(e, ix, committed, error);
    commit_lock_take(&e->commit_lock);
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

static vel_status create_once(vel_engine *e, vel_collection *c, const index_definition *d,
                              vel_index **out, vel_error *error) {
    vel_status status = engine_enter(e);
    if (status) return status;
    vel_index *ix;
    commit_lock_take(&e->commit_lock);
    status = begin(e, c, d, 0, &ix, error);
    commit_lock_release(&e->commit_lock);
    bool committed = e->options.read_only;  /* it builds only the owner's indexes */
    if (!status && (status = finish(e, ix, committed, index_grow(e, ix, error), error)))
        index_release(ix);
    engine_leave(e);
    if (!status) *out = ix;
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
    while (!status && begun < count)
        if (!(status = begin(e, c, &d[begun], TABLE_TAGS, &indexes[begun], error))) begun++;
    size_t adopted = 0;
    for (size_t i = 0; !status && i < begun; i++) adopted += adopt(e, indexes[i]);
    if (!status && adopted < begun) status = index_fill(e, c, error);
    keyspaces_adopted(e, c->id);
    if (!status && !e->keyspaces.waiting) status = checkpoint_end_tail(e, error);
    if (!status && e->slab.budget && was_waiting && !e->keyspaces.waiting) load_adopted(e);
    e->slab.soft = e->options.soft_limit;
    commit_lock_release(&e->commit_lock);
    for (size_t i = 0; i < begun; i++) {
        if (status || index_state_of(indexes[i]) != INDEX_READY)
            status = finish(e, indexes[i], true, status, error);
        index_release(indexes[i]);
    }
    free(indexes);
    engine_leave(e);
    return status;
}
