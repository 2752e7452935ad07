/* merge.c: the run list, and merging of runs. See merge_iter.h. */
#include "runs/fixed_keys.h"
#include "runs/merge_iter.h"

#define EAGER_MIN 4u          /* minimum number of runs in an eager merge */
#define EAGER_PAGES_MAX 512u  /* tree runs with more pages are merged lazily, */
#define EAGER_RUNS (RUNS_MAX / 3)  /* unless more runs than this are waiting */
#define LAZY_MIN 8u
#define KEYS_DELETED_MIN 4096u  /* with fewer keys, deletions do not trigger a merge */
#define PAGE_READS 8u         /* page reads that cost as much as merging one page */
#define CHECK_INTERVAL 4096u  /* keys written between calls of should_continue */
/* After this many consecutive keys from one run, its leaves are copied whole. This leaves the page
 * before the first copy partly filled. */
#define KEYS_IN_A_ROW 512u

void runs_add(vel_runs *r, vel_run *run, uint32_t older) {
    pthread_mutex_lock(&r->lock);
    vel_assert(r->count < RUNS_MAX);
    if (older > r->count) older = r->count;
    memmove(r->at + older + 1, r->at + older, (r->count - older) * sizeof *r->at);
    r->at[older] = run;
    atomic_set_relaxed(&r->count, r->count + 1);
    atomic_add_relaxed(&r->changes, 1);
    pthread_mutex_unlock(&r->lock);
}

uint32_t runs_hold(vel_runs *r, vel_run *out[RUNS_MAX]) {
    pthread_mutex_lock(&r->lock);
    uint32_t count = r->count;
    for (uint32_t i = 0; i < count; i++) run_hold(out[i] = r->at[i]);
    pthread_mutex_unlock(&r->lock);
    return count;
}

/* Requires: the list's lock. */
static void mark_obsolete(vel_runs *r, const vel_directory *in, vel_run *run) {
    if (r->obsolete_count < RUNS_MAX) r->obsolete[r->obsolete_count++] = run;
    else run_discard(in, run);  /* invalidates the run manifest, which slows the next open */
}

void runs_remove_obsolete(vel_runs *r, const vel_directory *in) {
    vel_run *obsolete[RUNS_MAX];
    pthread_mutex_lock(&r->lock);
    uint32_t count = r->obsolete_count;
    memcpy(obsolete, r->obsolete, count * sizeof *obsolete);
    r->obsolete_count = 0;
    pthread_mutex_unlock(&r->lock);
    while (count) run_discard(in, obsolete[--count]);
}

void runs_drop(vel_runs *r, const vel_directory *in, uint64_t id) {
    uint32_t kept = 0;
    pthread_mutex_lock(&r->lock);
    for (uint32_t i = 0; i < r->count; i++) {
        if (r->at[i]->info.id < id) mark_obsolete(r, in, r->at[i]);
        else r->at[kept++] = r->at[i];
    }
    atomic_set_relaxed(&r->count, kept);
    atomic_add_relaxed(&r->changes, 1);
    pthread_mutex_unlock(&r->lock);
}

/* Replace the picked runs with `run`, which may be NULL. Returns false if they are no longer in the
 * list. */
static bool replace(vel_runs *r, const vel_directory *in, const merge_pick *x, vel_run *run) {
    uint32_t from = x->from;
    pthread_mutex_lock(&r->lock);
    bool live = r->count >= x->to && r->at[from]->info.id == x->first;
    if (live) {
        for (uint32_t i = from; i < x->to; i++) mark_obsolete(r, in, r->at[i]);
        if (run) r->at[from++] = run;
        memmove(r->at + from, r->at + x->to, (r->count - x->to) * sizeof *r->at);
        atomic_set_relaxed(&r->count, r->count - (x->to - from));
        atomic_add_relaxed(&r->changes, 1);
    }
    pthread_mutex_unlock(&r->lock);
    return live;
}

/* --- picking -------------------------------------------------------------------------------------
 * Each function returns the index of the first of several runs that are worth merging. Unless
 * stated otherwise, the range ends at the newest run, and r->count means that there is none. */

/* A seek reads one page per run. Pick runs whose seeks have cost more than merging them would. */
static uint32_t first_sought(const vel_runs *r, uint32_t busy, uint64_t pages_max) {
    uint64_t pages = 0, reads = 0, most = 0;
    uint32_t first = r->count;
    for (uint32_t i = r->count; i-- > busy && (pages += r->at[i]->info.pages) <= pages_max;) {
        uint64_t value = atomic_get_relaxed(&r->at[i]->seeks);
        reads += value;
        if (value > most) most = value;  /* a single run would have needed as many */
        if (reads - most >= RUNS_SEEKS && reads - most >= pages * PAGE_READS) first = i;
    }
    return first;
}

/* Extend back until a run is much larger than all newer ones together. `all` ignores that limit. */
static uint32_t first_eager(const vel_runs *r, uint32_t busy, uint64_t pages_max, bool all) {
    uint32_t first = r->count;
    for (uint64_t pages = 0; first > busy; first--) {
        uint64_t value = r->at[first - 1]->info.pages;
        if ((pages && value > 2 * pages && !all) || (pages += value) > pages_max) break;
    }
    return r->count - first >= EAGER_MIN || (all && !first) ? first : r->count;
}

/* Pick runs of similar size that end at `to`. Returns `to` if there are too few. */
static uint32_t first_lazy(const vel_runs *r, uint32_t busy, uint32_t to, uint64_t pages_max) {
    uint32_t first = to;
    for (uint64_t pages = 0, most = EAGER_PAGES_MAX; first > busy; first--) {
        uint64_t value = r->at[first - 1]->info.pages;
        bool larger = pages && value > pages / 2 && value > 2 * most;
        if (larger || (pages += value) > pages_max) break;
        if (value > most) most = value;
    }
    return to - first >= LAZY_MIN ? first : to;
}

static uint64_t count_entries(const vel_runs *r) {
    uint64_t keys = 0;
    for (uint32_t i = 0; i < r->count; i++) keys += r->at[i]->info.entries;
    return keys;
}

runs_size runs_measure(vel_runs groups[RUN_GROUPS]) {
    runs_size size = {0};
    for (vel_runs *r = groups; r < groups + RUN_GROUPS; r++) {
        pthread_mutex_lock(&r->lock);
        size.keys += count_entries(r);
        for (uint32_t i = 0; i < r->count; i++)
            size.bytes += (uint64_t)r->at[i]->info.pages * RUN_PAGE_SIZE;
        pthread_mutex_unlock(&r->lock);
    }
    return size;
}

merge_pick runs_pick_all(vel_runs *r) {
    pthread_mutex_lock(&r->lock);
    merge_pick all = {.to = r->count, .first = r->count ? r->at[0]->info.id : 0};
    pthread_mutex_unlock(&r->lock);
    return all;
}

bool runs_pick_merge(vel_runs *r, uint32_t busy, uint64_t live_keys, uint64_t pages_max,
                     merge_pick *out) {
    pthread_mutex_lock(&r->lock);
    uint64_t keys = count_entries(r);
    bool mostly_deleted = !busy && r->count > 1 && keys / 2 > live_keys && keys > KEYS_DELETED_MIN;
    bool eager = mostly_deleted || r->group == RUN_GROUP_KEYDIRS || r->count - busy > EAGER_RUNS;
    bool all = mostly_deleted || r->count > RUNS_MAX / 2;
    merge_pick x = {.from = first_eager(r, busy, eager ? pages_max : EAGER_PAGES_MAX, all),
                    .to = r->count};
    for (uint32_t to = r->count; x.from == x.to && to > busy; to--)
        x = (merge_pick){.from = first_lazy(r, busy, to, pages_max), .to = to};
    if (x.from == x.to) x = (merge_pick){first_sought(r, busy, pages_max), r->count, 0};
    if (x.from < x.to) x.first = r->at[x.from]->info.id;
    *out = x;
    pthread_mutex_unlock(&r->lock);
    return out->from < out->to;
}

void runs_reset_seeks(vel_runs *r) {
    pthread_mutex_lock(&r->lock);
    for (uint32_t i = 0; i < r->count; i++) atomic_set_relaxed(&r->at[i]->seeks, 0);
    pthread_mutex_unlock(&r->lock);
}

/* --- merging ---------------------------------------------------------------------------------- */

static vel_status merge_trees(merge_iter *c, bool oldest, const merge_callbacks *callbacks,
                              run_writer *w, vel_error *error) {
    uint32_t keyspace = 0, source = 0, in_a_row = 0, since_check = 0;
    bool live = false;
    vel_status status = merge_iter_seek(c, NULL, 0, NULL, error);
    while (!status) {
        if (vel_unlikely(++since_check > CHECK_INTERVAL)) {
            if (!callbacks->should_continue(callbacks->context)) return VEL_E_CLOSED;
            since_check = 0;
        }
        in_a_row = (in_a_row + 1) * (merge_iter_winner(c) == source);
        source = merge_iter_winner(c);
        if (vel_unlikely(in_a_row > KEYS_IN_A_ROW) && live &&
            (status = merge_iter_copy_leaf(c, oldest, w, error)) != VEL_MISMATCH) {
            since_check += CHECK_INTERVAL / 32;
            continue;
        }
        if ((status = merge_iter_next(c, error))) break;
        if (vel_unlikely(run_keyspace(c->key) != keyspace))
            live = callbacks->keyspace_exists(callbacks->context, keyspace = run_keyspace(c->key));
        if (!live) continue;
        if (c->sum > 1 || c->sum < (oldest ? 1 : -1)) return runs_corrupt(error);
        status = run_write(w, c->key, c->size, c->sum > 0, error);
    }
    return status == VEL_END ? VEL_OK : status;
}

vel_status runs_merge(vel_runs *r, const vel_directory *in, const merge_pick *x,
                      const run_info *info, const merge_callbacks *callbacks, vel_error *error) {
    merge_iter c;
    vel_run *run;
    run_writer *w = NULL;
    vel_status status = merge_iter_open(&c, r, x->from, x->to);
    if (!status && (!c.count || c.sources->run->run->info.id != x->first))
        status = VEL_E_CLOSED;
    uint64_t keys = 0;
    /* If this allocation fails, pages are read one at a time. */
    run_readahead *buffers = calloc(c.count, sizeof *buffers);
    for (uint32_t i = 0; i < c.count; i++) {
        keys += c.sources[i].run->run->info.entries;
        if (buffers) c.sources[i].run->readahead = &buffers[i];
    }
    if (!status) status = run_write_begin(in, info, keys, &w);
    if (!status)
        status = r->group == RUN_GROUP_KEYDIRS ? fixed_keys_merge(&c, !x->from, callbacks, w, error)
                                               : merge_trees(&c, !x->from, callbacks, w, error);
    status = run_write_end(w, status, &run, error);
    merge_iter_close(&c);
    free(buffers);
    if (!status && !replace(r, in, x, run) && run) run_discard(in, run);
    return status;
}
