/* join.c: the list of runs, and joining some of them. See sum.h. */
#include "log/fileio.h"
#include "runs/sum.h"

#define JOINED_MIN 4u        /* fewer are left for later */
#define KEYS_WENT_MIN 4096u  /* fewer keys are left for later, too, whatever they are */
#define PAGE_READS 8u        /* take as long as joining one page */
#define KEYS_BETWEEN 4096u   /* keys written between two questions whether to go on */

void runs_add(vel_runs *r, vel_run *run, uint32_t older) {
    pthread_mutex_lock(&r->lock);
    vel_assert(r->count < RUNS_MAX);
    if (older > r->count) older = r->count;
    memmove(r->at + older + 1, r->at + older, (r->count - older) * sizeof *r->at);
    r->at[older] = run;
    atomic_set_relaxed(&r->seeks, 0);
    atomic_set_relaxed(&r->count, r->count + 1);
    atomic_add_relaxed(&r->changes, 1);
    pthread_mutex_unlock(&r->lock);
}

static void discard(const vel_directory *in, vel_run *run) {
    file_discard(in, run->path);
    run_release(run);
}

/* Requires: the list's lock. */
static void set_aside(vel_runs *r, const vel_directory *in, vel_run *run) {
    if (r->gone_count < RUNS_MAX) r->gone[r->gone_count++] = run;
    else discard(in, run);  /* RUNS no longer counts then, which costs the next opening time */
}

void runs_sweep(vel_runs *r, const vel_directory *in) {
    pthread_mutex_lock(&r->lock);
    while (r->gone_count) discard(in, r->gone[--r->gone_count]);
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
static bool replace(vel_runs *r, const vel_directory *in, const runs_choice *x, vel_run *run) {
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

/* A seek reads a page of each run. Returns the first of the newest runs whose join costs less than
 * the seeks since the last new run would have saved; r->count: there are none. */
static uint32_t first_sought(const vel_runs *r, uint32_t busy, uint64_t pages_max) {
    uint64_t seeks = atomic_get_relaxed(&r->seeks), pages = 0;
    uint32_t first = r->count;
    for (uint32_t i = r->count; seeks >= RUNS_SEEKS && i-- > busy;) {
        pages += r->at[i]->info.pages;
        if (pages <= pages_max && pages * PAGE_READS <= seeks * (r->count - 1 - i)) first = i;
    }
    return first;
}

bool runs_choose(vel_runs *r, uint32_t busy, uint64_t living, uint64_t pages_max,
                 runs_choice *out) {
    pthread_mutex_lock(&r->lock);
    uint32_t first = r->count;
    uint64_t pages = 0, keys = 0;
    for (uint32_t i = 0; i < r->count; i++) keys += r->at[i]->info.entries;
    bool most_went = !busy && r->count > 1 && keys / 2 > living && keys > KEYS_WENT_MIN;
    /* Up to the first that is much larger than all behind it. */
    while (first > busy && (first == r->count || r->at[first - 1]->info.pages <= 2 * pages ||
                            most_went || r->count > RUNS_MAX / 2) &&
           pages + r->at[first - 1]->info.pages <= pages_max)
        pages += r->at[--first]->info.pages;
    bool pays = r->count - first >= JOINED_MIN || (most_went && !first);
    if (!pays) first = first_sought(r, busy, pages_max);
    *out = (runs_choice){first, r->count, first < r->count ? r->at[first]->info.id : 0, !pays};
    pthread_mutex_unlock(&r->lock);
    return out->from < out->to;
}

static vel_status join(sum_cursor *c, bool oldest, const runs_asks *asks, run_writer *w,
                       vel_error *error) {
    uint32_t space = 0;
    bool there = false;
    vel_status status = sum_seek(c, NULL, 0, NULL, error);
    for (uint64_t n = 1; !status && !(status = sum_next(c, error)); n++) {
        uint32_t now = __builtin_bswap32(load_u32(c->key));
        if (now != space) there = asks->is_there(asks->context, now);
        space = now;
        if (n % KEYS_BETWEEN == 0 && !asks->goes_on(asks->context)) return VEL_E_CLOSED;
        if (!there) continue;
        if (c->sum > 1 || c->sum < (oldest ? 1 : -1))
            return vel_fail(error, VEL_E_CORRUPT, 0, w->run->path, 0,
                            "runs contradict one another");
        status = run_write(w, c->key, c->size, c->sum > 0, error);
    }
    return status == VEL_END ? VEL_OK : status;
}

vel_status runs_join(vel_runs *r, const vel_directory *in, const runs_choice *x, uint64_t id,
                     uint64_t salt, const runs_asks *asks, vel_error *error) {
    sum_cursor c = {0};
    vel_run *run = NULL;
    run_writer *w = calloc(1, sizeof *w);
    if (!w) return VEL_E_NOMEM;
    vel_status status = sum_open(&c, r, x->from, x->to);
    if (!status && (!c.count || c.sources->run->run->info.id != x->first))
        status = VEL_E_CLOSED;
    if (!status) status = run_write_begin(w, in, id, salt, error);
    if (!status) status = join(&c, !x->from, asks, w, error);
    if (!status) status = run_write_end(w, &run, error);
    if (status) run_write_drop(w);
    sum_close(&c);
    free(w);
    if (!status && !replace(r, in, x, run) && run) discard(in, run);
    return status;
}
