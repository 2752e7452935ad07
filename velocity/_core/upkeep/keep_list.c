/* keep_list.c: see keep.h. Taking the runs up when a database is opened, and listing them when it
 * is closed. */
#include "base/report.h"
#include "db/catalog.h"
#include "db/parts.h"
#include "index/index.h"
#include "log/segment.h"
#include "upkeep/keep.h"
#include "upkeep/restore.h"
#include "write/ids.h"

#define JOINED_AT_CLOSE 4096u  /* pages: more are left to the next time */

/* --- opening --------------------------------------------------------------------------------- */

static bool is_listed(const runs_listing *l, uint64_t id) {
    for (uint32_t i = 0; i < l->run_count; i++)
        if (l->runs[i].id == id) return true;
    return false;
}

/* Remove runs that no list names: nothing else ever would. */
static void clear(const vel_engine *e, const runs_listing *l, uint64_t below) {
    char path[VEL_PATH_MAX];
    struct dirent *entry;
    uint64_t id;
    DIR *d;
    if (e->options.read_only || directory_list(e->directory, &d, NULL)) return;
    while ((entry = readdir(d))) {
        if (!segment_name_read(entry->d_name, "run", &id) || id >= below || is_listed(l, id))
            continue;
        segment_name(path, sizeof path, e->directory, id, "run");
        file_discard(e->directory, path);
    }
    closedir(d);
}

void keep_clear(vel_engine *e) {
    if (e->options.read_only) return;
    listing_remove(e->directory);
    clear(e, &e->spaces.listed, e->spaces.first_run);
}

/* An id that no run in the directory has, nor a later one. */
static uint64_t free_run(const vel_engine *e) {
    struct dirent *entry;
    uint64_t id, next = 1;
    DIR *d;
    if (directory_list(e->directory, &d, NULL)) return next;
    while ((entry = readdir(d)))
        if (segment_name_read(entry->d_name, "run", &id) && id >= next) next = id + 1;
    closedir(d);
    return next;
}

/* The position of the segment up to which the runs go, if the log has the same ones up to there. */
static bool find_place(const vel_engine *e, const runs_listing *l, uint32_t *position) {
    uint64_t hash = 0;
    *position = 0;
    for (uint32_t i = 0; i < e->log.count && l->segment; i++) {
        const vel_segment *s = e->log.list[i];
        hash = listing_hash(hash, s->id, s->salt);
        if (s->id != l->segment) continue;
        *position = i;
        return hash == l->segments && l->offset <= s->tail;
    }
    return !l->segment;
}

/* Whether the log that a manifest lists has the same, too. */
static bool fits(const vel_manifest *m, const runs_listing *l) {
    uint64_t hash = 0;
    for (uint32_t i = 0; i < m->segment_count; i++) {
        hash = listing_hash(hash, m->segments[i].id, m->segments[i].salt);
        if (m->segments[i].id == l->segment) return hash == l->segments;
    }
    return false;
}

/* Read a run to its end, and put it on a list. */
static vel_status verify_run(const vel_directory *in, const run_info *info, vel_runs *all,
                             vel_error *error) {
    vel_run *run;
    run_cursor *c = NULL;
    vel_status status = run_open_listed(in, info, &run, error);
    if (status) return status;
    status = run_cursor_new(run, &c);
    if (!status) status = run_seek(c, (uint8_t[RUN_SLACK]){0}, 0, false, error);
    while (!status) status = run_next(c, error);
    free(c);
    runs_add(all, run, RUNS_MAX);
    return status == VEL_END ? VEL_OK : status;
}

static vel_status list_documents(vel_runs *all, const runs_listing *l, vel_buffer *out,
                                 vel_error *error) {
    sum_cursor in;
    vel_status status = sum_open(&in, all, 0, RUNS_MAX);
    for (uint32_t i = 0; i < l->tree_count && !status; i++)
        if (l->trees[i].definition == LISTED_MAP)
            status = map_list(&in, l->trees[i].space, out, error);
    sum_close(&in);
    return status;
}

vel_status keep_verify(const vel_directory *in, const vel_manifest *m, vel_buffer *documents,
                       vel_error *error) {
    runs_listing l;
    vel_runs all;
    vel_status status = m->clean ? listing_load(in, &l, error) : VEL_NOT_FOUND;
    if (!m->clean) return VEL_OK;
    runs_begin(&all);
    if (!status && (!fits(m, &l) || l.run_count >= RUNS_MAX)) status = VEL_NOT_FOUND;
    for (uint32_t i = 0; !status && i < l.run_count; i++)
        status = verify_run(in, &l.runs[i], &all, error);
    if (!status) status = list_documents(&all, &l, documents, error);
    runs_close(&all);
    buffer_free(&l.data);
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

static vel_status open_runs(vel_engine *e, const runs_listing *l, vel_error *error) {
    vel_status status = VEL_OK;
    for (uint32_t i = 0; i < l->run_count && !status; i++) {
        vel_run *run;
        status = run_open_listed(e->directory, &l->runs[i], &run, error);
        if (!status) runs_add(&e->spaces.runs, run, RUNS_MAX);
    }
    return status;
}

/* The ordered ids need no definition. */
static vel_status take_ids(vel_engine *e) {
    const runs_listing *l = &e->spaces.listed;
    vel_status status = VEL_OK;
    for (uint32_t i = 0; i < l->tree_count && !status; i++) {
        const listed_tree *x = &l->trees[i];
        vel_collection *c =
            x->definition == LISTED_IDS ? catalog_by_id(e, x->collection) : NULL;
        uint64_t count = x->count;
        if (!c || e->slab.budget) continue;  /* max_memory is spent on them only by a scan */
        spaces_add(e, &c->ids);
        c->ids.space = x->space;
        if (e->spaces.tail) tail_ids(e, c, &count);
        if (count != collection_count(c)) ids_close(c);
        else if (e->options.read_only) status = ids_open(e, c);
    }
    return status;
}

/* The runs are not used, and stay until opening has done without. error: why, if that is worth a
 * word. */
static void forget(vel_engine *e, const vel_error *error) {
    vel_spaces *s = &e->spaces;
    if (error) {
        snprintf(s->text, sizeof s->text, "indexes were built anew: %.250s", error->what);
        vel_report(REPORT_WARNING, e->directory->path, "%.300s", s->text);
    }
    runs_forget(&s->runs);
    buffer_free(&s->listed.data);
    s->listed = (runs_listing){0};
    s->stale = true;
    s->first_run = s->next_run = free_run(e);
}

/* Whether all collections are still there: else their documents count in the segments. */
static bool has_collections(vel_engine *e, const runs_listing *l) {
    for (uint32_t i = 0; i < l->tree_count; i++)
        if (l->trees[i].definition == LISTED_MAP && !catalog_by_id(e, l->trees[i].collection))
            return false;
    return true;
}

/* The documents of all collections are in the runs only. */
static vel_status take_maps(vel_engine *e) {
    vel_spaces *s = &e->spaces;
    const runs_listing *l = &s->listed;
    vel_status status = VEL_OK;
    s->next = l->next_space;
    s->next_run = l->next_run;
    for (uint32_t i = 0; i < e->collection_count; i++) {  /* some may be newer than the list */
        map_begin(e, e->collections[i]);
        if (ids_noted(e->collections[i])) spaces_add(e, &e->collections[i]->ids);
    }
    for (uint32_t i = 0; i < l->tree_count && !status; i++) {
        const listed_tree *x = &l->trees[i];
        if (x->definition == LISTED_EXPIRIES) {
            s->expiries = x->space;
            e->expiry.live = x->count;
            if (x->count) expiry_set_horizon(&e->expiry, INT64_MIN);
        } else if (x->definition == LISTED_MAP) {
            vel_collection *c = catalog_by_id(e, x->collection);
            c->map = x->space;
            ids_close(c);  /* until take_ids */
            c->documents = x->count;
            status = parts_open(e, c, x->count);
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

vel_status keep_open(vel_engine *e) {
    vel_spaces *s = &e->spaces;
    const vel_log *log = &e->log;
    const runs_listing *l = &s->listed;
    vel_error error;
    uint32_t position = 0;
    if (s->refused) {
        forget(e, NULL);
        return VEL_NOT_FOUND;
    }
    vel_status status = listing_load(e->directory, &s->listed, &error);
    if (!status && (!find_place(e, l, &position) || l->run_count > RUNS_MAX * 3 / 4 ||
                    l->segment_count != (l->segment ? position + 1 : 0) || !has_collections(e, l)))
        status = VEL_NOT_FOUND;
    bool behind = log->count && (position + 1 < log->count ||
                                 l->offset < log->list[position]->tail);
    /* Tests may have documents share their hashes. */
    if (!status && behind && e->hash_mask != UINT64_MAX)
        status = VEL_NOT_FOUND;
    if (!status) status = open_runs(e, l, &error);
    if (!status && behind) status = tail_new(position, l->offset, &s->tail);
    if (!status) status = take_maps(e);
    if (!status || status == VEL_E_NOMEM) return status;
    forget(e, status == VEL_NOT_FOUND ? NULL : &error);
    return VEL_NOT_FOUND;
}

vel_status keep_take(vel_engine *e, vel_error *error) {
    vel_spaces *s = &e->spaces;
    if (s->tail) tail_sort(s->tail);
    clear(e, &s->listed, UINT64_MAX);
    s->opened_seq = e->log.seq;
    s->stale = s->tail != NULL;
    /* Nobody asks for those of collections that were dropped since. */
    for (uint32_t i = 0; i < s->listed.tree_count; i++)
        s->waiting += listed_waits(&s->listed.trees[i]) &&
                      catalog_by_id(e, s->listed.trees[i].collection) != NULL;
    vel_status status = take_ids(e);
    if (!status) status = expiries_bring(e, INT64_MIN, error);
    if (s->journal.count) keep_flush(e);
    /* Else the runs would bring documents in as they were. */
    if (!status && s->tail && s->lost) status = restore_away(e, error);
    return status || s->waiting ? status : keep_end_tail(e, error);
}

static void end_notes(vel_engine *e) {
    for (uint32_t i = 0; i < e->collection_count; i++) {
        vel_collection *c = e->collections[i];
        c->notes_map = false;
        c->ids.journal = NULL;
        for (uint32_t n = 0; c->indexes && n < c->indexes->count; n++)
            c->indexes->at[n]->tree.journal = NULL;
    }
}

vel_status keep_end_tail(vel_engine *e, vel_error *error) {
    engine_requires_lock(e);
    vel_spaces *s = &e->spaces;
    if (!s->tail) return VEL_OK;
    tail_free(s->tail);
    s->tail = NULL;
    if (s->journal.count) keep_flush(e);
    if (!spaces_note(e)) end_notes(e);
    if (!s->lost) return VEL_OK;
    snprintf(error->what, sizeof error->what, "%s", s->text);
    return keep_anew(e, error);  /* what the tail had is in no run */
}

/* --- closing --------------------------------------------------------------------------------- */

static void describe_index(const vel_index *ix, listed_tree *to) {
    *to = (listed_tree){.definition = ix->definition, .count = ix->tree.count,
                        .documents = ix->lists.documents, .space = ix->tree.space,
                        .collection = ix->collection->id, .fields = (uint32_t)ix->lists.fields,
                        .ever = ix->lists.ever};
}

/* Whether an index may be taken over: what is not known of its lists is found out by building it
 * anew. */
static bool is_whole(const vel_index *ix) {
    return index_state_of(ix) == INDEX_READY && !ix->lists.unsure;
}

/* Every tree that is whole. */
static vel_status describe(vel_engine *e, vel_buffer *trees) {
    vel_status status = buffer_reserve(trees, sizeof(listed_tree));
    if (status) return status;
    *(listed_tree *)(void *)trees->data =
        (listed_tree){LISTED_EXPIRIES, e->expiry.live, 0, e->spaces.expiries, 0, 0, 0};
    trees->size = sizeof(listed_tree);
    for (uint32_t i = 0; i < e->collection_count; i++) {
        const vel_collection *c = e->collections[i];
        uint32_t count = c->indexes ? c->indexes->count : 0;
        /* While one that was dropped is being cleared, its documents count in the segments. */
        if (c->dropped && c->documents && c->table.directory) return VEL_BUSY;
        if (c->dropped) continue;
        status = buffer_reserve(trees, (count + 2) * sizeof(listed_tree));
        if (status) return status;
        listed_tree *to = (listed_tree *)(void *)(trees->data + trees->size);
        *to++ = (listed_tree){LISTED_MAP, c->documents, 0, c->map, c->id, 0, 0};
        if (c->ids_complete || ids_noted(c))
            *to++ = (listed_tree){LISTED_IDS, c->documents, 0, c->ids.space, c->id, 0, 0};
        for (uint32_t n = 0; n < count; n++)
            if (is_whole(c->indexes->at[n])) describe_index(c->indexes->at[n], to++);
        trees->size = (size_t)((uint8_t *)to - trees->data);
    }
    return VEL_OK;
}

vel_status keep_describe(vel_engine *e, keep_moment *m) {
    engine_requires_lock(e);
    vel_spaces *s = &e->spaces;
    memset(m, 0, sizeof *m);
    m->seq = e->log.seq;
    m->l.next_space = s->next;
    uint64_t hash = 0;
    for (uint32_t i = 0; i < e->log.count; i++) {
        const vel_segment *x = e->log.list[i];
        if (x->tail == SEGMENT_HEADER_SIZE) break;  /* one without frames may not stay */
        m->l.segments = hash = listing_hash(hash, x->id, x->salt);
        m->l.segment = x->id;
        m->l.offset = x->tail;
        m->l.segment_count++;
        listed_segment item = {x->put_bytes, x->live_bytes, x->tombstone_bytes, x->live_count,
                               x->max_stamp};
        vel_status status = buffer_reserve(&m->totals, sizeof item);
        if (status) return status;
        memcpy(m->totals.data + m->totals.size, &item, sizeof item);
        m->totals.size += sizeof item;
    }
    pthread_mutex_lock(&s->runs.lock);
    for (; m->count < s->runs.count; m->count++) {
        m->runs[m->count] = s->runs.at[m->count];
        run_hold(m->runs[m->count]);
    }
    pthread_mutex_unlock(&s->runs.lock);
    return describe(e, &m->trees);
}

vel_status keep_list(vel_engine *e, keep_moment *m, vel_run *newest, vel_status status,
                     vel_error *error) {
    run_info infos[RUNS_MAX];
    bool named = true;
    if (newest) run_hold(m->runs[m->count++] = newest);
    if (!status && atomic_get_relaxed(&e->spaces.lost)) status = VEL_E_CORRUPT;
    for (uint32_t i = 0; i < m->count && !status; i++) {
        infos[i] = m->runs[i]->info;
        named &= m->runs[i]->synced;
        status = run_sync(m->runs[i], error);
    }
    /* Else power loss could leave the list without a run. */
    if (!status && !named) status = directory_sync(e->directory, error);
    m->l.next_run = atomic_get_relaxed(&e->spaces.next_run);
    m->l.run_count = m->count;
    m->l.runs = infos;
    m->l.tree_count = (uint32_t)(m->trees.size / sizeof(listed_tree));
    m->l.trees = (const listed_tree *)(const void *)m->trees.data;
    m->l.totals = (const listed_segment *)(const void *)m->totals.data;
    if (!status) status = listing_store(e->directory, &m->l, error);
    if (!status) runs_sweep(&e->spaces.runs, e->directory);
    for (uint32_t i = 0; i < m->count; i++) run_release(m->runs[i]);
    buffer_free(&m->trees);
    buffer_free(&m->totals);
    return status;
}

void keep_close(vel_engine *e) {
    vel_spaces *s = &e->spaces;
    keep_moment m;
    vel_error error;
    pthread_mutex_lock(&e->commit_lock);
    keep_flush(e);
    pthread_mutex_unlock(&e->commit_lock);
    while (keep_join(e, 0, JOINED_AT_CLOSE)) {}
    pthread_mutex_lock(&e->commit_lock);
    vel_status status = s->waiting ? VEL_BUSY : keep_describe(e, &m);
    pthread_mutex_unlock(&e->commit_lock);
    if (status == VEL_BUSY) return;  /* nobody has used it: what is listed still holds */
    if (!m.count && !status) status = VEL_NOT_FOUND;
    if (!keep_list(e, &m, NULL, status, &error)) return;
    runs_drop(&s->runs, e->directory, UINT64_MAX);
    listing_remove(e->directory);
    runs_sweep(&s->runs, e->directory);
}
