/* cache_growth.c: see cache_growth.h. */
#include "db/cache_growth.h"

#include "base/pressure.h"
#include "db/wake.h"

/* The container keeps this part of its limit and these bytes free, for buffers, compaction and the
 * results of calls. */
#define FREE_SHARE 8u
#define FREE_BYTES ((uint64_t)64 << 20)
#define STEP_SHARE 64u                     /* of the limit */
#define SHRINK_STEP ((uint64_t)1 << 20)    /* bytes evicted per acquisition of commit_lock */
#define RETRY_NS ((int64_t)1000000000)     /* between measurements, once a step was denied */

static uint64_t kept_free(uint64_t limit) { return limit / FREE_SHARE + FREE_BYTES; }

/* The budget of an engine to which `available` bytes of a container are open. */
static uint64_t budget_within(uint64_t available, uint64_t limit) {
    return available > kept_free(limit) ? cache_budget_for(available - kept_free(limit)) : 0;
}

uint64_t cache_growth_most(uint64_t limit) {
    uint64_t most = budget_within(limit, limit), first = cache_growth_first(limit);
    return most > first ? most : first;
}

/* The bytes of the container that the engine has or could take. */
static uint64_t available_memory(const vel_engine *e, uint64_t left) {
    uint64_t limit = e->options.container_limit;
    uint64_t own = e->slab.memory + e->slab.charged + atomic_get_relaxed(&e->snapshots.memory);
    return left < limit && own + left < limit ? own + left : limit;
}

bool cache_grow(vel_engine *e, uint64_t needed) {
    engine_requires_lock(e);
    vel_cache *c = &e->cache;
    uint64_t limit = e->options.container_limit;
    if (needed <= c->budget) return true;
    if (!limit || (e->evicts && clock_monotonic_ns() < c->grows_at)) return false;
    uint64_t budget = needed + limit / STEP_SHARE;
    /* Memory that the allocators hold idle must not make it outgrow the container. */
    uint64_t left = pressure_left(e->evicts ? 0 : kept_free(limit) + budget / EVICT_SHARE);
    uint64_t most = budget_within(available_memory(e, left), limit);
    if (budget > most) {
        budget = most;
        c->grows_at = clock_monotonic_ns() + RETRY_NS;
    }
    if (budget > c->budget) atomic_set_relaxed(&c->budget, budget);
    return needed <= c->budget;
}

void cache_outgrow(vel_engine *e) {
    engine_requires_lock(e);
    if (e->evicts) return;
    atomic_set_seq(&e->has_cold, 1);
    atomic_set_seq(&e->evicts, true);
    if (e->options.container_limit) background_wake_preallocator(e);  /* to watch the container */
}

uint64_t cache_shrink_target(vel_engine *e) {
    uint64_t limit = e->options.container_limit, first = cache_growth_first(limit);
    uint64_t left = pressure_left(0);
    if (left >= kept_free(limit) / 2) return UINT64_MAX;
    commit_lock_take(&e->commit_lock);
    uint64_t target = budget_within(available_memory(e, left), limit);
    commit_lock_release(&e->commit_lock);
    return target > first ? target : first;
}

bool cache_shrink_step(vel_engine *e, uint64_t target) {
    engine_requires_lock(e);
    vel_cache *c = &e->cache;
    if (c->budget <= target) return false;
    uint64_t excess = c->budget - target;
    atomic_set_relaxed(&c->budget, c->budget - (excess < SHRINK_STEP ? excess : SHRINK_STEP));
    c->grows_at = clock_monotonic_ns() + RETRY_NS;
    cache_evict(e, 0);
    return true;
}
