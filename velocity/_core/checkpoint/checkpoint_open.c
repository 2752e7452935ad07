/* checkpoint_open.c: adopts the runs when a database is opened. See checkpoint.h. */
#include "base/report.h"
#include "checkpoint/checkpoint.h"
#include "checkpoint/rebuild.h"
#include "db/catalog.h"
#include "index/index.h"
#include "keydir/partition.h"
#include "log/segment.h"
#include "write/ids.h"

static bool is_listed(const run_manifest *l, uint64_t id) {
    for (uint32_t i = 0; i < l->run_count; i++)
        if (l->runs[i].id == id) return true;
    return false;
}

/* Remove the runs with ids below `below` that the run manifest omits. Nothing else removes them. */
static void remove_unlisted(const vel_engine *e, const run_manifest *l, uint64_t below) {
    char path[VEL_PATH_MAX];
    struct dirent *entry;
    uint64_t id;
    DIR *d;
    if (e->options.read_only || directory_list(e->directory, &d, NULL)) return;
    while ((entry = directory_next(d))) {
        if (!segment_name_read(entry->d_name, "run", &id) || id >= below || is_listed(l, id))
            continue;
        segment_name(path, sizeof path, e->directory, id, "run");
        file_discard(e->directory, path);
    }
    file_close_listing(d);
}

void checkpoint_clear(vel_engine *e) {
    if (e->options.read_only) return;
    run_manifest_remove(e->directory);
    remove_unlisted(e, &e->keyspaces.manifest, e->keyspaces.first_run);
}

/* An id greater than that of every run in the directory. */
static uint64_t first_unused_run_id(const vel_engine *e) {
    struct dirent *entry;
    uint64_t id, next = 1;
    DIR *d;
    if (directory_list(e->directory, &d, NULL)) return next;
    while ((entry = directory_next(d)))
        if (segment_name_read(entry->d_name, "run", &id) && id >= next) next = id + 1;
    file_close_listing(d);
    return next;
}

/* Find the position of the last segment that the runs cover. Returns false unless the log has the
 * same segments up to that point. */
static bool find_position(const vel_engine *e, const run_manifest *l, uint32_t *position) {
    uint64_t hash = 0;
    *position = 0;
    for (uint32_t i = 0; i < e->log.count && l->segment; i++) {
        const vel_segment *s = e->log.list[i];
        hash = run_manifest_hash(hash, s->id, s->salt, s->bitmap);
        if (s->id != l->segment) continue;
        *position = i;
        return hash == l->segments && l->offset <= s->tail;
    }
    return !l->segment;
}

/* Whether a manifest lists the same segments as the run manifest, up to its last one. */
static bool matches_manifest(const vel_manifest *m, const run_manifest *l) {
    uint64_t hash = 0;
    for (uint32_t i = 0; i < m->segment_count; i++) {
        const manifest_segment *s = &m->segments[i];
        hash = run_manifest_hash(hash, s->id, s->salt, s->bitmap);
        if (s->id == l->segment) return hash == l->segments;
    }
    return false;
}

/* Verify a whole run, and add it to `keydirs` if it is a keydir run. */
static vel_status verify_run(const vel_directory *in, const run_info *info, vel_runs *keydirs,
                             vel_error *error) {
    vel_run *run;
    vel_status status = run_open_listed(in, info, &run, error);
    if (status) return status;
    status = run_verify(run, error);
    if (info->group == RUN_GROUP_KEYDIRS) runs_add(keydirs, run, RUNS_MAX);
    else run_release(run);
    return status;
}

static vel_status list_documents(vel_runs *keydirs, const run_manifest *l, vel_buffer *out,
                                 vel_error *error) {
    merge_iter in;
    vel_status status = merge_iter_open(&in, keydirs, 0, RUNS_MAX);
    for (uint32_t i = 0; i < l->tree_count && !status; i++)
        if (l->trees[i].definition == TREE_KEYDIR)
            status = keydir_list(&in, l->trees[i].keyspace, out, error);
    merge_iter_close(&in);
    return status;
}

vel_status checkpoint_verify(const vel_directory *in, const vel_manifest *m, vel_buffer *documents,
                             vel_error *error) {
    run_manifest l;
    vel_runs keydirs;
    vel_status status = m->clean ? run_manifest_load(in, &l, error) : VEL_NOT_FOUND;
    if (!m->clean) return VEL_OK;
    runs_begin(&keydirs, RUN_GROUP_KEYDIRS);
    if (!status && (!matches_manifest(m, &l) || run_manifest_most_runs(&l) >= RUNS_MAX))
        status = VEL_NOT_FOUND;
    for (uint32_t i = 0; !status && i < l.run_count; i++)
        status = verify_run(in, &l.runs[i], &keydirs, error);
    if (!status) status = list_documents(&keydirs, &l, documents, error);
    runs_close(&keydirs);
    buffer_free(&l.data);
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

static vel_status open_runs(vel_engine *e, const run_manifest *l, vel_error *error) {
    vel_status status = VEL_OK;
    for (uint32_t i = 0; i < l->run_count && !status; i++) {
        vel_run *run;
        status = run_open_listed(e->directory, &l->runs[i], &run, error);
        if (!status) runs_add(&e->keyspaces.runs[run->info.group], run, RUNS_MAX);
    }
    return status;
}

/* The ordered ids need no definition, so they are adopted before the indexes. */
static vel_status adopt_ids(vel_engine *e) {
    const run_manifest *l = &e->keyspaces.manifest;
    vel_status status = VEL_OK;
    for (uint32_t i = 0; i < l->tree_count && !status; i++) {
        const run_manifest_tree *x = &l->trees[i];
        vel_collection *c =
            x->definition == TREE_IDS ? catalog_by_id(e, x->collection) : NULL;
        uint64_t count = x->count;
        if (!c || e->slab.budget) continue;  /* under max_memory, only a scan builds them */
        keyspaces_add(e, &c->ids);
        c->ids.keyspace = x->keyspace;
        if (e->keyspaces.tail) tail_ids(e, c, &count);
        if (count != collection_count(c)) ids_close(c);
        else if (e->options.read_only) status = ids_open(e, c);
    }
    return status;
}

/* Open without the runs. Their files stay until that has succeeded. `error` is the reason to log,
 * or NULL. */
static void reject_runs(vel_engine *e, const vel_error *error) {
    vel_keyspaces *s = &e->keyspaces;
    if (error) {
        snprintf(s->text, sizeof s->text, "indexes were rebuilt: %.250s", error->what);
        vel_report(REPORT_WARNING, e->directory->path, "%.300s", s->text);
    }
    for (uint32_t group = 0; group < RUN_GROUPS; group++) runs_clear(&s->runs[group]);
    buffer_free(&s->manifest.data);
    s->manifest = (run_manifest){0};
    s->stale = true;
    s->first_run = s->next_run = first_unused_run_id(e);
}

/* Whether all listed collections still exist. Otherwise the segment totals include documents of
 * dropped ones. */
static bool has_collections(vel_engine *e, const run_manifest *l) {
    for (uint32_t i = 0; i < l->tree_count; i++)
        if (l->trees[i].definition == TREE_KEYDIR && !catalog_by_id(e, l->trees[i].collection))
            return false;
    return true;
}

/* Whether the segment totals count every document of the runs. Otherwise compaction would delete
 * some as garbage. Release 0.3.0 omitted the segments after an empty one. */
static bool counts_all_documents(const run_manifest *l) {
    uint64_t live = 0, documents = 0;
    for (uint32_t i = 0; i < l->segment_count; i++) live += l->totals[i].live_count;
    for (uint32_t i = 0; i < l->tree_count; i++)
        if (l->trees[i].definition == TREE_KEYDIR) documents += l->trees[i].count;
    return live == documents;
}

/* Adopt the keydirs of all collections, with no document resident. */
static vel_status adopt_keydirs(vel_engine *e) {
    vel_keyspaces *s = &e->keyspaces;
    const run_manifest *l = &s->manifest;
    vel_status status = VEL_OK;
    s->next = l->next_keyspace;
    s->next_run = l->next_run;
    for (uint32_t i = 0; i < e->collection_count; i++) {  /* some may be newer than the runs */
        keyspaces_add_keydir(e, e->collections[i]);
        if (ids_buffered_only(e->collections[i])) keyspaces_add(e, &e->collections[i]->ids);
    }
    for (uint32_t i = 0; i < l->tree_count && !status; i++) {
        const run_manifest_tree *x = &l->trees[i];
        if (x->definition == TREE_EXPIRIES) {
            s->expiries = x->keyspace;
            e->expiry.live = x->count;
        } else if (x->definition == TREE_KEYDIR) {
            vel_collection *c = catalog_by_id(e, x->collection);
            c->keydir = x->keyspace;
            ids_close(c);  /* until adopt_ids */
            c->documents = x->count;
            /* The expiries are listed first. */
            if (e->expiry.live && x->count)
                expiry_set_horizon(&e->expiry, c->expiry,
                                   (expiry_entry){x->next_expiry ? x->next_expiry : INT64_MIN, 0});
            status = partitions_open(e, c, x->count);
        }
    }
    for (uint32_t i = 0; i < l->segment_count; i++) {
        vel_segment *to = e->log.list[i];
        to->put_bytes = l->totals[i].put_bytes;
        to->live_bytes = l->totals[i].live_bytes;
        to->tombstone_bytes = l->totals[i].tombstone_bytes;
        to->live_count = l->totals[i].live_count;
        to->max_stamp = l->totals[i].max_stamp;
    }
    atomic_set_relaxed(&e->has_cold, 1);
    return status;
}

/* Load the run manifest that matches the log, or return VEL_NOT_FOUND. *position is set as by
 * find_position. A staged one is newer, but matches only once its manifest has been stored. */
static vel_status load_manifest(vel_engine *e, uint32_t *position, vel_error *error) {
    run_manifest *l = &e->keyspaces.manifest;
    if (run_manifest_load_staged(e->directory, l) && find_position(e, l, position))
        return e->options.read_only ? VEL_OK : run_manifest_recover(e->directory, error);
    buffer_free(&l->data);
    vel_status status = run_manifest_load(e->directory, l, error);
    return status || find_position(e, l, position) ? status : VEL_NOT_FOUND;
}

vel_status checkpoint_open(vel_engine *e) {
    vel_keyspaces *s = &e->keyspaces;
    const vel_log *log = &e->log;
    const run_manifest *l = &s->manifest;
    vel_error error;
    uint32_t position = 0;
    if (s->refused) {
        reject_runs(e, NULL);
        return VEL_NOT_FOUND;
    }
    vel_status status = load_manifest(e, &position, &error);
    if (!status && (run_manifest_most_runs(l) > RUNS_MAX * 3 / 4 ||
                    l->segment_count != (l->segment ? position + 1 : 0) || !has_collections(e, l)))
        status = VEL_NOT_FOUND;
    if (!status && !counts_all_documents(l)) status = VEL_NOT_FOUND;
    bool has_tail = log->count && (position + 1 < log->count ||
                                   l->offset < log->list[position]->tail);
    /* A test's hash mask may make documents share their hashes. */
    if (!status && has_tail && e->hash_mask != UINT64_MAX)
        status = VEL_NOT_FOUND;
    if (!status) status = open_runs(e, l, &error);
    if (!status && has_tail) status = tail_new(position, l->offset, &s->tail);
    if (!status) status = adopt_keydirs(e);
    if (!status || status == VEL_E_NOMEM) return status;
    reject_runs(e, status == VEL_NOT_FOUND ? NULL : &error);
    return VEL_NOT_FOUND;
}

vel_status checkpoint_adopt_ids(vel_engine *e, vel_error *error) {
    vel_keyspaces *s = &e->keyspaces;
    if (s->tail) tail_sort(s->tail);
    remove_unlisted(e, &s->manifest, UINT64_MAX);
    s->opened_seq = e->log.seq;
    s->stale = s->tail != NULL;
    /* The trees of collections dropped since the checkpoint are never adopted. */
    for (uint32_t i = 0; i < s->manifest.tree_count; i++)
        s->waiting += tree_awaits_adoption(&s->manifest.trees[i]) &&
                      catalog_by_id(e, s->manifest.trees[i].collection) != NULL;
    vel_status status = adopt_ids(e);
    if (s->write_buffer.count) checkpoint_flush(e);
    /* Otherwise the runs would fault in outdated versions of documents. */
    if (!status && s->tail && s->lost) status = rebuild_nonresident(e, error);
    return status || s->waiting ? status : checkpoint_end_tail(e, error);
}

static void stop_recording(vel_engine *e) {
    for (uint32_t i = 0; i < e->collection_count; i++) {
        vel_collection *c = e->collections[i];
        c->records_keydir = false;
        c->ids.write_buffer = NULL;
        for (uint32_t n = 0; c->indexes && n < c->indexes->count; n++)
            c->indexes->at[n]->tree.write_buffer = NULL;
    }
}

vel_status checkpoint_end_tail(vel_engine *e, vel_error *error) {
    engine_requires_lock(e);
    vel_keyspaces *s = &e->keyspaces;
    if (!s->tail) return VEL_OK;
    tail_free(s->tail);
    s->tail = NULL;
    if (s->write_buffer.count) checkpoint_flush(e);
    if (!keyspaces_is_recording(e)) stop_recording(e);
    if (!s->lost) return VEL_OK;
    snprintf(error->what, sizeof error->what, "%s", s->text);
    return checkpoint_rebuild(e, error);  /* no run has the changes of the log tail */
}
