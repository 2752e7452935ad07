/* checkpoint_store.c: stores the run manifest, at checkpoints and at close. See checkpoint.h. */
#include "checkpoint/checkpoint.h"
#include "ddl/catalog_change.h"
#include "index/index.h"
#include "log/segment.h"
#include "write/ids.h"

#define MERGED_AT_CLOSE 4096u  /* pages; larger merges are left until after the next open */

static void describe_index(const vel_index *ix, run_manifest_tree *to) {
    *to = (run_manifest_tree){.definition = ix->definition,
                              .count = ix->tree.count,
                              .documents = ix->lists.documents,
                              .keyspace = ix->tree.keyspace,
                              .collection = ix->collection->id,
                              .fields = (uint32_t)ix->lists.fields,
                              .ever = ix->lists.ever};
}

/* Whether the next open may adopt an index. One whose multikey state is uncertain is rebuilt, which
 * determines that state. */
static bool is_adoptable(const vel_index *ix) {
    return index_state_of(ix) == INDEX_READY && !ix->lists.unsure;
}

/* Describe every tree that can be adopted. */
static vel_status describe(vel_engine *e, vel_buffer *trees) {
    vel_status status = buffer_reserve(trees, sizeof(run_manifest_tree));
    if (status) return status;
    *(run_manifest_tree *)(void *)trees->data =
        (run_manifest_tree){TREE_EXPIRIES, e->expiry.live, {0}, e->keyspaces.expiries, 0, 0, 0};
    trees->size = sizeof(run_manifest_tree);
    for (uint32_t i = 0; i < e->collection_count; i++) {
        const vel_collection *c = e->collections[i];
        uint32_t count = c->indexes ? c->indexes->count : 0;
        /* While a dropped collection is being cleared, the segment totals include its documents. */
        if (c->dropped && c->documents && c->table.directory) return VEL_BUSY;
        if (c->dropped) continue;
        status = buffer_reserve(trees, (count + 2) * sizeof(run_manifest_tree));
        if (status) return status;
        run_manifest_tree *to = (run_manifest_tree *)(void *)(trees->data + trees->size);
        *to++ = (run_manifest_tree){.definition = TREE_KEYDIR, .count = c->documents,
                                    .next_expiry = c->next_expiry, .keyspace = c->keydir,
                                    .collection = c->id};
        if ((c->ids_complete && !ids_overflow(e, c)) || ids_buffered_only(c))
            *to++ = (run_manifest_tree){TREE_IDS, c->documents, {0}, c->ids.keyspace, c->id, 0, 0};
        for (uint32_t n = 0; n < count; n++)
            if (is_adoptable(c->indexes->at[n])) describe_index(c->indexes->at[n], to++);
        trees->size = (size_t)((uint8_t *)to - trees->data);
    }
    return VEL_OK;
}

vel_status checkpoint_capture(vel_engine *e, checkpoint_snapshot *m) {
    engine_requires_lock(e);
    vel_keyspaces *s = &e->keyspaces;
    memset(m, 0, sizeof *m);
    m->seq = e->log.seq;
    m->deferred = e->log.defers_replacement;
    m->l.next_keyspace = s->next;
    uint64_t hash = 0;
    uint32_t count = e->log.count;
    /* Recovery may remove empty segments at the end of the log. */
    while (count && e->log.list[count - 1]->tail == SEGMENT_HEADER_SIZE) count--;
    for (uint32_t i = 0; i < count; i++) {
        const vel_segment *x = e->log.list[i];
        m->l.segments = hash = run_manifest_hash(hash, x->id, x->salt, x->bitmap);
        m->l.segment = x->id;
        m->l.offset = x->tail;
        m->l.segment_count++;
        run_manifest_segment item = {x->put_bytes, x->live_bytes, x->tombstone_bytes, x->live_count,
                                     x->max_stamp};
        vel_status status = buffer_reserve(&m->totals, sizeof item);
        if (status) return status;
        memcpy(m->totals.data + m->totals.size, &item, sizeof item);
        m->totals.size += sizeof item;
    }
    for (vel_runs *runs = s->runs; runs < s->runs + RUN_GROUPS; runs++) {
        pthread_mutex_lock(&runs->lock);
        for (uint32_t i = 0; i < runs->count; i++) checkpoint_hold_run(m, runs->at[i]);
        pthread_mutex_unlock(&runs->lock);
    }
    return describe(e, &m->trees);
}

void checkpoint_remove_obsolete(vel_engine *e) {
    for (uint32_t group = 0; group < RUN_GROUPS; group++)
        runs_remove_obsolete(&e->keyspaces.runs[group], e->directory);
}

/* A run manifest matches only the segments it was built for. A manifest with different segments is
 * therefore stored between staging and committing the run manifest: whenever the process crashes,
 * either the old or the staged run manifest matches. */
static vel_status store(vel_engine *e, const checkpoint_snapshot *m, vel_error *error) {
    vel_status status = run_manifest_stage(e->directory, &m->l, error);
    if (status) return status == VEL_END ? VEL_OK : status;
    if (m->deferred) {
        log_end_deferral(&e->log, &e->commit_lock);
        (void)catalog_store(e, error);  /* compaction also stores it and reports failures */
    }
    return run_manifest_commit(e->directory, error);
}

vel_status checkpoint_store(vel_engine *e, checkpoint_snapshot *m, vel_status status,
                            vel_error *error) {
    run_info infos[RUN_GROUPS * RUNS_MAX];
    bool entries_synced = true;
    if (!status && atomic_get_relaxed(&e->keyspaces.lost)) status = VEL_E_CORRUPT;
    for (uint32_t i = 0; i < m->count && !status; i++) {
        infos[i] = m->runs[i]->info;
        entries_synced &= m->runs[i]->synced;
        status = run_sync(m->runs[i], error);
    }
    /* Otherwise a power failure could keep the run manifest but lose one of its runs. */
    if (!status && !entries_synced) status = directory_sync(e->directory, error);
    m->l.next_run = atomic_get_relaxed(&e->keyspaces.next_run);
    m->l.run_count = m->count;
    m->l.runs = infos;
    m->l.tree_count = (uint32_t)(m->trees.size / sizeof(run_manifest_tree));
    m->l.trees = (const run_manifest_tree *)(const void *)m->trees.data;
    m->l.totals = (const run_manifest_segment *)(const void *)m->totals.data;
    if (!status) status = store(e, m, error);
    if (!status) checkpoint_remove_obsolete(e);
    for (uint32_t i = 0; i < m->count; i++) run_release(m->runs[i]);
    buffer_free(&m->trees);
    buffer_free(&m->totals);
    return status;
}

void checkpoint_close(vel_engine *e) {
    vel_keyspaces *s = &e->keyspaces;
    checkpoint_snapshot m;
    vel_error error;
    commit_lock_take(&e->commit_lock);
    checkpoint_flush(e);
    commit_lock_release(&e->commit_lock);
    while (checkpoint_merge(e, MERGED_AT_CLOSE)) {}
    commit_lock_take(&e->commit_lock);
    bool unchanged = s->waiting;  /* the run manifest is still valid */
    vel_status status = unchanged ? VEL_OK : checkpoint_capture(e, &m);
    commit_lock_release(&e->commit_lock);
    if (unchanged) return;
    if (!m.count && !status) status = VEL_NOT_FOUND;
    /* This also releases the snapshot. After VEL_BUSY the stored run manifest stays. */
    if (!checkpoint_store(e, &m, status, &error) || status == VEL_BUSY) return;
    for (uint32_t group = 0; group < RUN_GROUPS; group++)
        runs_drop(&s->runs[group], e->directory, UINT64_MAX);
    run_manifest_remove(e->directory);
    checkpoint_remove_obsolete(e);
}
