/* checkpoint_rebuild.c: see checkpoint_rebuild in checkpoint.h. */
#include "base/report.h"
#include "checkpoint/checkpoint.h"
#include "checkpoint/index_build.h"
#include "checkpoint/rebuild.h"
#include "index/index.h"
#include "keydir/expiries.h"
#include "keydir/partition.h"
#include "keydir/read.h"
#include "write/ids.h"

typedef struct { vel_btree tree; index_multikey_state lists; index_state state; } contents;

/* Swap an index's tree for an empty one. Its readers then wait for commit_lock. */
static vel_status clear_index(vel_engine *e, vel_index *ix, contents *old) {
    vel_btree tree;
    vel_status status = btree_open(&tree, &e->slab);
    if (status) return status;
    keyspaces_add(e, &tree);
    tree.shape = ix->tree.shape + 1;  /* invalidates paths into the old tree */
    latch_close(&ix->latch);
    *old = (contents){ix->tree, ix->lists, index_state_of(ix)};
    ix->tree = tree;
    uint64_t no_lists = ((old->lists.fields >> 32) + 1) << 32;
    index_multikey_replace(ix, (index_multikey_state){.fields = no_lists});
    atomic_set_release(&ix->state, INDEX_BUILDING);
    latch_open(&ix->latch);
    return VEL_OK;
}

/* Rebuild the indexes of a collection that are not fully resident. */
static vel_status rebuild_indexes(vel_engine *e, vel_collection *c, vel_error *error) {
    uint32_t count = c->indexes ? c->indexes->count : 0, emptied = 0;
    contents *old = calloc(count + 1, sizeof *old);
    vel_status status = old ? VEL_OK : VEL_E_NOMEM;
    for (uint32_t i = 0; i < count && !status; i++) {
        vel_index *ix = c->indexes->at[i];
        /* index_fill fills every index that is being built, so those are cleared too. */
        if (!ix->tree.unloaded_count && index_state_of(ix) != INDEX_BUILDING) continue;
        status = clear_index(e, ix, &old[i]);
        emptied += !status;
    }
    if (!status && emptied) status = index_fill(e, c, error);
    for (uint32_t i = 0; i < count && old; i++) {
        vel_index *ix = c->indexes->at[i];
        if (!old[i].tree.root) continue;
        latch_close(&ix->latch);
        if (status) {  /* the next operation that needs the index retries */
            old[i].tree.shape = ix->tree.shape + 1;
            btree_close(&ix->tree);
            ix->tree = old[i].tree;
            index_multikey_replace(ix, old[i].lists);
        } else {
            btree_close(&old[i].tree);
        }
        atomic_set_release(&ix->state, old[i].state);
        latch_open(&ix->latch);
    }
    free(old);
    return status;
}

/* Record all keys of a tree in the write buffer, under a new keyspace. */
static void rewrite_tree(vel_engine *e, vel_btree *t) {
    btree_cursor at;
    keyspaces_add(e, t);
    btree_seek(t, &at, NULL, 0, false);
    while (t->write_buffer && btree_next(&at)) {
        write_buffer_add(t->write_buffer, t->keyspace, at.key, at.size, true);
        checkpoint_flush_if_full(e);
    }
}

/* Record a document's keydir and expiry keys, and add its expiry to the heap if it is missing. */
static vel_status write_document(vel_engine *e, vel_collection *c, uint64_t slot,
                                 vel_buffer *cold, vel_error *error) {
    const uint8_t *block = slab_at(&e->slab, table_slot_ref(slot)), *record;
    uint64_t header = block_header(block);
    keydir_record(e, c, table_hash(slot >> SLAB_REF_BITS), header, true);
    if (!(header & BLOCK_EXPIRES)) return VEL_OK;
    vel_status status = engine_read_block(e, block, cold, &record, error);
    if (status) return status;
    uint64_t hash = engine_hash(e, record_id(record), record_id_size(record));
    int64_t expiry = record_expiry(record);
    expiries_record(e, c, hash, header, expiry, true);
    if (expiry_precedes((expiry_entry){expiry, hash}, c->expiry->horizon)) return VEL_OK;
    if (!(status = expiry_reserve(&e->expiry, c->expiry, 1)))
        expiry_push(&e->expiry, c->expiry, (expiry_entry){expiry, hash});
    return status;
}

static vel_status write_keydir(vel_engine *e, vel_collection *c, vel_error *error) {
    uint64_t *slots = malloc(TABLE_WALK_MIN * sizeof *slots), cursor = 0;
    vel_buffer cold = {0};
    vel_status status = slots ? VEL_OK : VEL_E_NOMEM;
    bool done = false;
    keyspaces_add_keydir(e, c);
    while (!status && !done) {
        size_t count = table_walk(&c->table, &cursor, slots, TABLE_WALK_MIN, &done);
        for (size_t i = 0; i < count && !status; i++)
            status = write_document(e, c, slots[i], &cold, error);
        checkpoint_flush_if_full(e);
    }
    buffer_free(&cold);
    free(slots);
    return status;
}

/* Rewrite all keydirs and expiries. After a failure the runs must not be used at open. */
static vel_status write_keydirs(vel_engine *e, vel_error *error) {
    vel_status status = VEL_OK;
    e->keyspaces.expiries = e->keyspaces.next++;
    for (uint32_t i = 0; i < e->alive_count && !status; i++)
        if (!e->alive[i]->dropped) status = write_keydir(e, e->alive[i], error);
    for (uint32_t i = 0; i < e->alive_count && !status; i++)
        expiry_set_horizon(&e->expiry, e->alive[i]->expiry, EXPIRY_NONE);
    if (status) atomic_set_relaxed(&e->keyspaces.lost, true);
    return status;
}

static vel_status rebuild_all(vel_engine *e, vel_error *error) {
    vel_keyspaces *s = &e->keyspaces;
    uint32_t first_keyspace = s->next;
    uint64_t first_run = atomic_get_relaxed(&s->next_run);
    snprintf(s->text, sizeof s->text,
             "indexes were rebuilt because an index file is unusable: %.200s",
             error->what);
    vel_report(REPORT_WARNING, e->directory->path, "%.300s", s->text);
    vel_status status = rebuild_nonresident(e, error);
    if (!status) status = write_keydirs(e, error);
    for (uint32_t i = 0; i < e->alive_count && !status; i++) {
        vel_collection *c = e->alive[i];
        if (c->dropped) continue;
        if (c->ids.unloaded_count || ids_buffered_only(c) || ids_overflow(e, c)) ids_close(c);
        status = rebuild_indexes(e, c, error);
    }
    if (status) return status;
    for (uint32_t i = 0; i < e->alive_count; i++) {
        vel_collection *c = e->alive[i];
        if (c->dropped) continue;
        if (c->ids.root && c->ids.keyspace < first_keyspace) rewrite_tree(e, &c->ids);
        for (uint32_t n = 0; c->indexes && n < c->indexes->count; n++)
            if (c->indexes->at[n]->tree.keyspace < first_keyspace)
                rewrite_tree(e, &c->indexes->at[n]->tree);
    }
    atomic_set_release(&s->waiting, 0);
    keyspaces_close_readers(s);
    for (vel_runs *runs = s->runs; runs < s->runs + RUN_GROUPS; runs++) {
        if (e->options.keeps_tables) runs_clear(runs);
        else runs_drop(runs, e->directory, first_run);
    }
    return VEL_OK;
}

static void set_rebuilding(vel_keyspaces *s, bool rebuilding) {
    pthread_mutex_lock(&s->lock);
    s->rebuilding = rebuilding;
    pthread_mutex_unlock(&s->lock);
}

vel_status checkpoint_rebuild(vel_engine *e, vel_error *error) {
    engine_requires_lock(e);
    set_rebuilding(&e->keyspaces, true);
    vel_status status = rebuild_all(e, error);
    write_buffer_publish(&e->keyspaces.write_buffer);
    set_rebuilding(&e->keyspaces, false);
    return status;
}
