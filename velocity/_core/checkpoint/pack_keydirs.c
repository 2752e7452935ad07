/* pack_keydirs.c: see pack_keydirs.h. */
#include "checkpoint/pack_keydirs.h"

#include "db/cache_growth.h"
#include "keydir/packed.h"

#define KEYS_PER_LOOKUP 128u  /* keys that are packed in the time of a lookup on disk */

/* The most that the copies may take: three quarters of the cache, less the cached columns. */
static bool fits(const vel_engine *e, uint64_t bytes) {
    return bytes + atomic_get_relaxed(&e->column_memory) <= cache_budget_outside_slab(e) / 4 * 3;
}

/* A lookup on disk costs about three quarters of a cache miss. Hits are assumed to be proportional
 * to the size of the cache. */
static bool is_worthwhile(const vel_engine *e, uint64_t bytes, uint64_t lookups, uint64_t hits) {
    double cache = (double)cache_budget(&e->cache) - (double)e->keyspaces.packed_memory;
    return (double)hits * (double)bytes < 0.75 * (double)lookups * cache;
}

/* Set the memory of the copies, and shrink the cache accordingly. Returns false if it is denied. */
static bool charge(vel_engine *e, uint64_t bytes) {
    vel_keyspaces *s = &e->keyspaces;
    if (bytes == s->packed_memory) return true;
    commit_lock_take(&e->commit_lock);
    bool charged = (bytes < s->packed_memory || fits(e, bytes)) &&
                   !slab_charge(&e->slab, (int64_t)(bytes - s->packed_memory));
    if (charged) atomic_set_relaxed(&s->packed_memory, bytes);
    if (charged) cache_evict(e, 0);
    commit_lock_release(&e->commit_lock);
    return charged;
}

/* The memory of the runs' copies. With `planned`, include those that are not made yet. */
static uint64_t memory_of(vel_run *const *runs, uint32_t count, bool planned) {
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < count; i++)
        bytes += runs[i]->packed ? runs[i]->packed->bytes : planned ? packed_size(runs[i]) : 0;
    return bytes;
}

static void unpack(vel_run *const *runs, uint32_t count) {
    packed_run *copies[RUNS_MAX];
    if (!memory_of(runs, count, false)) return;
    for (uint32_t i = 0; i < count; i++) {
        copies[i] = runs[i]->packed;
        atomic_set_release(&runs[i]->packed, NULL);
    }
    epoch_wait();
    for (uint32_t i = 0; i < count; i++) free(copies[i]);
}

/* Returns false after a failure. A lookup that meets the same one repairs the runs. */
static bool pack(vel_engine *e, vel_run *const *runs, uint32_t count) {
    uint64_t end = atomic_get_relaxed(&e->log.next_address);
    vel_error ignored;
    if (!charge(e, memory_of(runs, count, true))) return false;
    for (uint32_t i = 0; i < count; i++) {
        packed_run *copy;
        if (runs[i]->packed) continue;
        if (packed_read(runs[i], end, &e->closing, &copy, &ignored)) return false;
        atomic_set_release(&runs[i]->packed, copy);
    }
    return charge(e, memory_of(runs, count, false));
}

void pack_keydirs(vel_engine *e) {
    vel_keyspaces *s = &e->keyspaces;
    vel_run *runs[RUNS_MAX];
    if (!engine_evicts_tables(e)) return;
    uint32_t count = runs_hold(&s->runs[RUN_GROUP_KEYDIRS], runs);
    uint64_t bytes = memory_of(runs, count, true), made = memory_of(runs, count, false);
    uint64_t lookups = atomic_get_relaxed(&s->lookups) - s->lookups_judged;
    uint64_t hits = counter_sum(&e->cache_hits) - s->hits_judged;
    bool enough = lookups >= LOOKUPS_JUDGED &&
                  lookups * KEYS_PER_LOOKUP >= (bytes - made) / sizeof(uint64_t);
    /* Without enough lookups to judge by, the copies stay only if no large run lacks one. */
    bool packs = fits(e, bytes) && (enough ? is_worthwhile(e, bytes, lookups, hits)
                                           : made && bytes - made <= made / 4);
    if (enough) {
        s->lookups_judged += lookups;
        s->hits_judged += hits;
    }
    if (!packs || !pack(e, runs, count)) {
        unpack(runs, count);
        charge(e, 0);
    }
    while (count) run_release(runs[--count]);
}
