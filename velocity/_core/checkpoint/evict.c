/* evict.c: chooses the trees, tables and expiries to evict. See keydir/evict.h. */
#include "checkpoint/checkpoint.h"
#include "db/cache_growth.h"
#include "db/wake.h"
#include "index/index.h"
#include "keydir/evict.h"
#include "keydir/expiries.h"
#include "keydir/partition.h"
#include "keydir/prune.h"
#include "write/defragment.h"

/* Memory may grow by one step between eviction checks. Data that was just faulted in is therefore
 * used before it is evicted, and a check takes at most a few milliseconds. */
#define STEP_SHARE 64u
#define STEP_MIN ((uint64_t)64 << 10)
#define STEP_MAX ((uint64_t)1 << 20)
#define IDLE_SHARE 16u     /* 1/16 of the budget may be fragmentation, which memtables reuse */
#define EVICTED_MIN 4096u  /* bytes; smaller structures are not evicted */

/* One pass over all evictable structures. */
typedef struct {
    vel_engine *e;
    uint64_t limit;           /* bytes; 0 evicts everything */
    uint64_t threshold;       /* evict structures of at least this size while over the limit */
    uint64_t largest;         /* out: size of the largest structure below the threshold */
    uint64_t building;        /* out: bytes of ordered ids being built, exempt from the limit */
} survey;

static int64_t excess(const survey *s) {
    if (!s->limit) return INT64_MAX;
    return (int64_t)(evict_memory_used(s->e) - keyspaces_memtable_memory(&s->e->keyspaces) -
                     s->limit);
}

static bool should_evict(survey *s, uint64_t bytes) {
    if (bytes < s->threshold && bytes > s->largest) s->largest = bytes;
    return bytes >= s->threshold && excess(s) > 0;
}

/* An evicted tree becomes a single unloaded range again. */
static void survey_tree(survey *s, vel_btree *t, vel_latch *latch) {
    vel_btree unloaded, old;
    if ((t->height == 1 && s->limit) || !should_evict(s, t->memory)) return;
    if (btree_open_unloaded(&unloaded, t->slab, t, t->count)) return;
    latch_close(latch);
    old = *t;
    *t = unloaded;
    latch_open(latch);
    btree_close(&old);
}

static void survey_expiries(survey *s, vel_expiry *x) {
    if (x->capacity <= EXPIRIES_SHARED || !should_evict(s, x->capacity * sizeof *x->entries))
        return;
    expiry_evict_all(&s->e->expiry, x);
    expiries_uncharge(s->e);
}

static void survey_collection(survey *s, vel_collection *c) {
    survey_expiries(s, c->expiry);
    if (c->ids_complete) survey_tree(s, &c->ids, &c->ids_latch);
    else s->building += c->ids.memory;
    for (uint32_t n = 0; c->indexes && n < c->indexes->count; n++) {
        vel_index *ix = c->indexes->at[n];
        survey_tree(s, &ix->tree, &ix->latch);
    }
    if (!atomic_get_seq(&c->partition_pins) &&
        should_evict(s, (c->table.used - c->cached) * COLD_ENTRY_BYTES))
        partitions_evict(s->e, c, (uint64_t)excess(s));
}

static void survey_all(survey *s) {
    vel_engine *e = s->e;
    s->largest = 0;
    for (uint32_t i = 0; i < e->alive_count; i++)
        if (!e->alive[i]->dropped) survey_collection(s, e->alive[i]);
}

static bool may_evict(const vel_engine *e) {
    const vel_keyspaces *s = &e->keyspaces;
    return !s->lost && !s->write_buffer.lost && !s->waiting && !atomic_get_relaxed(&e->closing);
}

void checkpoint_evict(vel_engine *e) {
    engine_requires_lock(e);
    const vel_cache *cache = &e->cache;
    (void)cache_grow(e, cache_budget_for(e->slab.memory + e->slab.charged));
    uint64_t step = cache->budget / STEP_SHARE;
    step = step < STEP_MIN ? STEP_MIN : step > STEP_MAX ? STEP_MAX : step;
    survey s = {.e = e, .threshold = UINT64_MAX};
    s.limit = cache->budget + cache->budget / EVICT_SHARE;
    if (excess(&s) > 0 && may_evict(e)) {
        cache_outgrow(e);
        survey_all(&s);
    }
    s.limit += s.building;
    /* Leave half a step for the next check, because tables release their slots late. */
    while (excess(&s) > (int64_t)step / 2 && s.largest >= EVICTED_MIN) {
        s.threshold = s.largest - s.largest / 4;
        survey_all(&s);
    }
    if (e->slab.memory > s.limit + cache->budget / IDLE_SHARE && may_evict(e)) defragment(e, step);
    e->keyspaces.evict_at = evict_memory_used(e) + step;
}

void checkpoint_shrink(vel_engine *e) {
    if (!cache_has_outgrown(e) || atomic_get_acquire(&e->keyspaces.waiting)) return;
    uint64_t target = cache_shrink_target(e);
    if (target >= cache_budget(&e->cache)) return;
    for (bool more = true; more; background_yield()) {
        commit_lock_take(&e->commit_lock);
        more = !atomic_get_relaxed(&e->closing) && cache_shrink_step(e, target);
        commit_lock_release(&e->commit_lock);
    }
    engine_collect(e);
    commit_lock_take(&e->commit_lock);
    evict_request(e);
    evict_if_needed(e);
    commit_lock_release(&e->commit_lock);
    engine_collect(e);
    background_wake_flusher(e);  /* to release the empty regions */
}

void checkpoint_evict_all(vel_engine *e) {
    if (!e->options.bounded || !e->directory || engine_enter(e)) return;
    commit_lock_take(&e->commit_lock);
    cache_outgrow(e);
    cache_evict(e, UINT64_MAX / 2);
    if (e->keyspaces.read && may_evict(e)) survey_all(&(survey){.e = e});
    commit_lock_release(&e->commit_lock);
    engine_leave(e);
}
