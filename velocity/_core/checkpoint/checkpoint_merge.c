/* checkpoint_merge.c: merges runs. See checkpoint.h. */
#include "checkpoint/checkpoint.h"
#include "index/index.h"

typedef struct {
    vel_engine *e;
    uint32_t busy[RUN_GROUPS];  /* runs before this index are being merged, or are older */
    uint32_t *keyspaces;
    size_t count;
    uint64_t floor;  /* the free bytes that it leaves on the disk */
    bool closing, lacks_space;
} merge_state;

static int compare_numbers(const void *a, const void *b) {
    const uint32_t *x = a, *y = b;
    return (*x > *y) - (*x < *y);
}

/* List all keyspaces in use, in ascending order. */
static vel_status list_keyspaces(merge_state *j) {
    vel_engine *e = j->e;
    vel_buffer found = {0};
    vel_status status = VEL_OK;
    commit_lock_take(&e->commit_lock);
    for (uint32_t i = 0; i < e->collection_count && !status; i++) {
        const vel_collection *c = e->collections[i];
        /* A dropped collection needs its keydir until it is cleared. */
        if (!c->table.directory) continue;
        uint32_t count = c->indexes ? c->indexes->count : 0;
        if ((status = buffer_reserve(&found, (count + 2) * sizeof(uint32_t)))) break;
        uint32_t *to = (uint32_t *)(void *)(found.data + found.size);
        if (c->keydir) *to++ = c->keydir;
        if (c->ids.write_buffer) *to++ = c->ids.keyspace;
        for (uint32_t n = 0; n < count; n++) *to++ = c->indexes->at[n]->tree.keyspace;
        found.size = (size_t)((uint8_t *)to - found.data);
    }
    if (!status && !(status = buffer_reserve(&found, sizeof(uint32_t)))) {
        store_u32(found.data + found.size, e->keyspaces.expiries);
        found.size += sizeof(uint32_t);
    }
    /* Include the keyspaces of indexes that are not created yet. */
    const run_manifest *l = &e->keyspaces.manifest;
    for (uint32_t i = 0; e->keyspaces.waiting && i < l->tree_count && !status; i++) {
        if ((status = buffer_reserve(&found, sizeof(uint32_t)))) break;
        store_u32(found.data + found.size, l->trees[i].keyspace);
        found.size += sizeof(uint32_t);
    }
    commit_lock_release(&e->commit_lock);
    j->keyspaces = (uint32_t *)(void *)found.data;
    j->count = found.size / sizeof(uint32_t);
    if (j->count) qsort(j->keyspaces, j->count, sizeof *j->keyspaces, compare_numbers);
    return status;
}

static bool keyspace_exists(void *context, uint32_t keyspace) {
    const merge_state *j = context;
    return j->count && bsearch(&keyspace, j->keyspaces, j->count, sizeof keyspace, compare_numbers);
}

/* The number of keys that a group's runs would have without deleted keys. */
static uint64_t count_live_keys(vel_engine *e, uint32_t group) {
    commit_lock_take(&e->commit_lock);
    uint64_t keydirs = 0, trees = e->keyspaces.waiting ? UINT64_MAX / 2 : e->expiry.live;
    for (uint32_t i = 0; i < e->alive_count; i++) {
        const vel_collection *c = e->alive[i];
        keydirs += c->documents;
        if (c->ids.write_buffer) trees += c->documents;
        for (uint32_t n = 0; c->indexes && n < c->indexes->count; n++)
            trees += c->indexes->at[n]->tree.count;
    }
    commit_lock_release(&e->commit_lock);
    return group == RUN_GROUP_KEYDIRS ? keydirs : trees;
}

static bool merge_any(vel_engine *e, const uint32_t busy[RUN_GROUPS], uint64_t pages_max);

/* A long merge must not delay flushes, or merges of the runs that they produce. */
static bool should_continue(void *context) {
    merge_state *j = context;
    j->lacks_space = j->floor && file_system_free(j->e->directory->fd) < j->floor;
    if (j->lacks_space) return false;
    if (j->closing) return true;
    if (checkpoint_is_due(j->e)) {
        checkpoint_take(j->e);
        merge_any(j->e, j->busy, UINT64_MAX);
    }
    return !atomic_get_relaxed(&j->e->closing);
}

/* On a full disk the runs remain usable, as long as the list has space for more. */
static bool may_fail(const vel_runs *runs) {
    return atomic_get_relaxed(&runs->count) <= RUNS_MAX / 2;
}

/* A merge on a cluster node must not fill the disk, even briefly (write/disk_full.h). It may still
 * use most of what is left, because it may be what frees space. */
static uint64_t merge_floor(const vel_engine *e, const vel_runs *runs) {
    uint64_t floor = atomic_get_relaxed(&e->log.floor) / 4;
    if (!floor || !may_fail(runs)) return 0;
    uint64_t half = file_system_free(e->directory->fd) / 2;
    return floor < half ? floor : half;
}

static vel_status merge_picked(vel_engine *e, uint32_t group, const uint32_t busy[RUN_GROUPS],
                               const merge_pick *pick, vel_error *error) {
    vel_runs *runs = &e->keyspaces.runs[group];
    merge_state j = {.e = e, .floor = merge_floor(e, runs),
                     .closing = atomic_get_relaxed(&e->closing)};
    memcpy(j.busy, busy, sizeof j.busy);
    j.busy[group] = pick->to;
    error_begin(error);
    const run_info info = checkpoint_next_run(e, group);
    const merge_callbacks callbacks = {keyspace_exists, should_continue, &j};
    vel_status status = list_keyspaces(&j);
    if (!status) status = runs_merge(runs, e->directory, pick, &info, &callbacks, error);
    free(j.keyspaces);
    if (j.lacks_space) status = file_fail(error, ENOSPC, e->directory->path, "merge index files");
    if (!status || status == VEL_E_CLOSED) return status;
    runs_reset_seeks(runs);
    if (j.lacks_space || (file_error_is_disk_full(error) && may_fail(runs))) return status;
    commit_lock_take(&e->commit_lock);
    checkpoint_mark_lost(e, error);
    commit_lock_release(&e->commit_lock);
    return status;
}

static bool merge_group(vel_engine *e, uint32_t group, const uint32_t busy[RUN_GROUPS],
                        uint64_t pages_max) {
    vel_runs *runs = &e->keyspaces.runs[group];
    merge_pick pick;
    vel_error error;
    return !atomic_get_relaxed(&e->keyspaces.lost) && !e->options.keeps_tables &&
           runs_pick_merge(runs, busy[group], count_live_keys(e, group), pages_max, &pick) &&
           !merge_picked(e, group, busy, &pick, &error);
}

static bool merge_any(vel_engine *e, const uint32_t busy[RUN_GROUPS], uint64_t pages_max) {
    bool keydirs = merge_group(e, RUN_GROUP_KEYDIRS, busy, pages_max);
    return merge_group(e, RUN_GROUP_TREES, busy, pages_max) || keydirs;
}

/* The runs that a read-only engine shares with the owner. Merging would copy them to memory. */
static uint32_t count_shared_runs(vel_engine *e, vel_runs *r) {
    uint32_t count = 0;
    pthread_mutex_lock(&r->lock);
    while (count < r->count && r->at[count]->info.id < e->keyspaces.manifest.next_run) count++;
    pthread_mutex_unlock(&r->lock);
    return count;
}

bool checkpoint_merge(vel_engine *e, uint64_t pages_max) {
    uint32_t busy[RUN_GROUPS] = {0};
    for (uint32_t group = 0; e->options.read_only && group < RUN_GROUPS; group++)
        busy[group] = count_shared_runs(e, &e->keyspaces.runs[group]);
    return merge_any(e, busy, pages_max);
}

vel_status checkpoint_merge_all(vel_engine *e, uint32_t group, vel_error *error) {
    const uint32_t busy[RUN_GROUPS] = {0};
    merge_pick pick = runs_pick_all(&e->keyspaces.runs[group]);
    if (!pick.to || atomic_get_relaxed(&e->keyspaces.lost)) return VEL_OK;
    vel_status status = merge_picked(e, group, busy, &pick, error);
    bool were_rebuilt = status == VEL_E_CLOSED && !atomic_get_relaxed(&e->closing);
    return were_rebuilt ? VEL_OK : status;
}

uint64_t checkpoint_live_keys(vel_engine *e) {
    return count_live_keys(e, RUN_GROUP_KEYDIRS) + count_live_keys(e, RUN_GROUP_TREES);
}
