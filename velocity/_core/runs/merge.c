/* merge.c: the list of runs, and joining some of them. See merge_iter.h. */
#include "runs/merge_iter.h"

#define EAGER_MIN 4u          /* fewer runs are left for later */
#define EAGER_PAGES_MAX 512u  /* more pages of trees are joined late, */
#define EAGER_RUNS (RUNS_MAX / 3)  /* unless more runs than this wait */
#define LAZY_MIN 8u
#define KEYS_DELETED_MIN 4096u  /* fewer keys are left for later, too, whatever they are */
#define PAGE_READS 8u        /* take as long as joining one page */
#define KEYS_BETWEEN 4096u   /* keys written between two questions whether to go on */
/* After so many keys of one run its leaves are copied. The page before the first is not filled. */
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

/* Requires: the list's lock. */
static void set_aside(vel_runs *r, const vel_directory *in, vel_run *run) {
    if (r->obsolete_count < RUNS_MAX) r->obsolete[r->obsolete_count++] = run;
    else run_discard(in, run);  /* RUNS no longer counts then, which costs the next opening time */
}

void runs_remove_obsolete(vel_runs *r, const vel_directory *in) {
    pthread_mutex_lock(&r->lock);
    while (r->obsolete_count) run_discard(in, r->obsolete[--r->obsolete_count]);
    pthread_mutex_unlock(&r->lock);
}

void runs_drop(vel_runs *r, const vel_directory *in, uint64_t id) {
    uint32_t kept = 0;
    pthread_mutex_lock(&r->lock);
    for (uint32_t i = 0; i < r->count; i++) {
        if (r->at[i]->info.id < id) set_aside(r, in, r->at[i]);
        else r->at[kept++] = r->at[i];
    }
    atomic_set_relaxed(&r->count, kept);
    atomic_add_relaxed(&r->changes, 1);
    pthread_mutex_unlock(&r->lock);
}

/* Put a run, or none, in the place of others that are still there; false: they are not. */
static bool replace(vel_runs *r, const vel_directory *in, const merge_pick *x, vel_run *run) {
    uint32_t from = x->from;
    pthread_mutex_lock(&r->lock);
    bool there = r->count >= x->to && r->at[from]->info.id == x->first;
    if (there) {
        for (uint32_t i = from; i < x->to; i++) set_aside(r, in, r->at[i]);
        if (run) r->at[from++] = run;
        memmove(r->at + from, r->at + x->to, (r->count - x->to) * sizeof *r->at);
        atomic_set_relaxed(&r->count, r->count - (x->to - from));
        atomic_add_relaxed(&r->changes, 1);
    }
    pthread_mutex_unlock(&r->lock);
    return there;
}

/* --- choosing ---------------------------------------------------------------------------------
 * These functions return the first of some runs that are worth a join. Unless one says otherwise,
 * the runs are the newest, and r->count means that there are none. */

/* A seek reads a page of each run: join those for which seeks have read more than a join takes. */
static uint32_t first_sought(const vel_runs *r, uint32_t busy, uint64_t pages_max) {
    uint64_t pages = 0, reads = 0, most = 0;
    uint32_t first = r->count;
    for (uint32_t i = r->count; i-- > busy && (pages += r->at[i]->info.pages) <= pages_max;) {
        uint64_t its = atomic_get_relaxed(&r->at[i]->seeks);
        reads += its;
        if (its > most) most = its;  /* one run would have had as many */
        if (reads - most >= RUNS_SEEKS && reads - most >= pages * PAGE_READS) first = i;
    }
    return first;
}

/* Up to the first that is much larger than all behind it together, or with `all` any. */
static uint32_t first_eager(const vel_runs *r, uint32_t busy, uint64_t pages_max, bool all) {
    uint32_t first = r->count;
    for (uint64_t pages = 0; first > busy; first--) {
        uint64_t its = r->at[first - 1]->info.pages;
        if ((pages && its > 2 * pages && !all) || (pages += its) > pages_max) break;
    }
    return r->count - first >= EAGER_MIN || (all && !first) ? first : r->count;
}

/* Those before `to` that are of about one size. Returns `to` if they are too few. */
static uint32_t first_lazy(const vel_runs *r, uint32_t busy, uint32_t to, uint64_t pages_max) {
    uint32_t first = to;
    for (uint64_t pages = 0, most = EAGER_PAGES_MAX; first > busy; first--) {
        uint64_t its = r->at[first - 1]->info.pages;
        bool larger = pages && its > pages / 2 && its > 2 * most;
        if (larger || (pages += its) > pages_max) break;
        if (its > most) most = its;
    }
    return to - first >= LAZY_MIN ? first : to;
}

bool runs_pick_merge(vel_runs *r, uint32_t busy, uint64_t live_keys, uint64_t pages_max,
                     merge_pick *out) {
    pthread_mutex_lock(&r->lock);
    uint64_t keys = 0;
    for (uint32_t i = 0; i < r->count; i++) keys += r->at[i]->info.entries;
    bool most_went = !busy && r->count > 1 && keys / 2 > live_keys && keys > KEYS_DELETED_MIN;
    bool eager = most_went || r->group == RUN_GROUP_KEYDIRS || r->count - busy > EAGER_RUNS;
    bool all = most_went || r->count > RUNS_MAX / 2;
    merge_pick x = {.from = first_eager(r, busy, eager ? pages_max : EAGER_PAGES_MAX, all),
                    .to = r->count};
    for (uint32_t to = r->count; x.from == x.to && to > busy; to--)
        x = (merge_pick){.from = first_lazy(r, busy, to, pages_max), .to = to};
    if (x.from == x.to) x = (merge_pick){first_sought(r, busy, pages_max), r->count, 0, true};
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

/* --- joining ---------------------------------------------------------------------------------- */

static vel_status merge(merge_iter *c, bool oldest, const merge_callbacks *callbacks, run_writer *w,
                        vel_error *error) {
    uint32_t keyspace = 0, source = 0, in_a_row = 0, unasked = 0;
    bool there = false;
    vel_status status = merge_iter_seek(c, NULL, 0, NULL, error);
    while (!status) {
        if (vel_unlikely(++unasked > KEYS_BETWEEN)) {
            if (!callbacks->should_continue(callbacks->context)) return VEL_E_CLOSED;
            unasked = 0;
        }
        in_a_row = (in_a_row + 1) * (merge_iter_winner(c) == source);
        source = merge_iter_winner(c);
        if (vel_unlikely(in_a_row > KEYS_IN_A_ROW) && there &&
            (status = merge_iter_copy_leaf(c, oldest, w, error)) != VEL_MISMATCH) {
            unasked += KEYS_BETWEEN / 32;
            continue;
        }
        if ((status = merge_iter_next(c, error))) break;
        if (vel_unlikely(run_keyspace(c->key) != keyspace))
            there = callbacks->keyspace_exists(callbacks->context, keyspace = run_keyspace(c->key));
        if (!there) continue;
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
    run_readahead *ahead = calloc(c.count, sizeof *ahead);  /* without it, pages are read one by
                                                             * one */
    for (uint32_t i = 0; i < c.count; i++) {
        keys += c.sources[i].run->run->info.entries;
        if (ahead) c.sources[i].run->readahead = &ahead[i];
    }
    if (!status) status = run_write_begin(in, info, keys, &w);
    if (!status) status = merge(&c, !x->from, callbacks, w, error);
    status = run_write_end(w, status, &run, error);
    merge_iter_close(&c);
    free(ahead);
    if (!status && !replace(r, in, x, run) && run) run_discard(in, run);
    return status;
}
