/* yield.c: see yield.h. */
#include "db/yield.h"

#include "db/wake.h"
#include "log/faults.h"

/* The time for which a batch continues once a thread waits, in ns. It is several times the cost of
 * a suspension, and longer than most batches take. */
#define QUANTUM ((int64_t)200000)
/* Where memory is bounded, interleaving threads may add this part of the cache's budget. */
#define ALLOWANCE_SHARE 8u
#define ALLOWANCE_MIN ((int64_t)4 << 20)

uint32_t yield_interval;

static __thread bool declines_waits;

/* The bytes that only eviction or a flush would free. */
static int64_t memory_used(const vel_engine *e) {
    return (int64_t)(slab_in_use(&e->slab) - e->limbo.bytes + e->keyspaces.write_buffer.bytes);
}

static int64_t *bytes_added(vel_engine *e, const vel_collection *c) {
    return &e->yielding.bytes_added[c->id % YIELD_ACCOUNTS];
}

/* Attribute the growth since the last admission to the collection that it was for. */
static void charge_last_admitted(vel_engine *e) {
    vel_yielding *y = &e->yielding;
    int64_t used = memory_used(e);
    if (y->admitted) *bytes_added(e, y->admitted) += used - y->used_at_admission;
    y->admitted = NULL;
    y->used_at_admission = used;
}

static uint64_t body_bytes(const vel_write *writes, size_t count) {
    uint64_t bytes = 0;
    for (const vel_write *w = writes; w < writes + count; w++) bytes += w->body_size;
    return bytes;
}

bool batch_is_large(const vel_write *writes, size_t count) {
    return count > INTERLEAVED_MAX ||
           (count > 1 && body_bytes(writes, count) > INTERLEAVED_BYTES_MAX);
}

/* --- the batch that yields -------------------------------------------------------------------- */

void yield_begin(vel_engine *e, vel_yielder *y, const vel_write *writes, size_t count) {
    engine_requires_lock(e);
    *y = (vel_yielder){.writes = writes, .count = count, .is_large = batch_is_large(writes, count)};
    e->yielding.batch = y;
}

void yield_end(vel_engine *e) {
    engine_requires_lock(e);
    if (e->yielding.batch->has_yielded) commit_lock_finish(&e->commit_lock);
    if (e->yielding.batch->is_large) keyspaces_defer_stall(&e->keyspaces);
    e->yielding.batch = NULL;
}

static int64_t first_allowance(const vel_engine *e) {
    if (!e->options.bounded || !e->directory) return INT64_MAX / 2;
    int64_t share = (int64_t)(e->cache.budget / ALLOWANCE_SHARE);
    return share > ALLOWANCE_MIN ? share : ALLOWANCE_MIN;
}

static void prepare_first_suspension(vel_engine *e, vel_yielder *y) {
    for (size_t i = 0; i < y->count; i++)
        y->writes[i].collection->suspension = e->commit_lock.finishes + 1;
    memset(e->yielding.bytes_added, 0, sizeof e->yielding.bytes_added);
    y->allowance = first_allowance(e);
    y->has_yielded = true;
}

static void swap_index_batches(vel_engine *e) {
    struct index_batch *other = e->yielding.index_batch;
    e->yielding.index_batch = e->index_batch;
    e->index_batch = other;
}

vel_yielder *yield_suspend(vel_engine *e) {
    engine_requires_lock(e);
    vel_yielder *y = e->yielding.batch;
    if (!y->has_yielded) prepare_first_suspension(e, y);
    y->scratch = e->scratch;
    y->first_in_batch = e->first_in_batch;
    e->scratch = (vel_buffer){0};
    e->first_in_batch = NULL;
    swap_index_batches(e);
    e->yielding.batch = NULL;
    e->yielding.memory_limit = memory_used(e) + y->allowance;
    e->yielding.is_publishing = atomic_get_relaxed(&e->publication.closed);
    commit_lock_suspend(&e->commit_lock);
    return y;
}

void yield_resume(vel_engine *e, vel_yielder *y) {
    commit_lock_resume(&e->commit_lock);
    charge_last_admitted(e);
    buffer_free(&e->scratch);
    e->scratch = y->scratch;
    e->first_in_batch = y->first_in_batch;
    swap_index_batches(e);
    e->yielding.batch = y;
    e->yielding.is_publishing = false;
    y->allowance = e->yielding.memory_limit - memory_used(e);
    y->due = 0;
}

static bool is_due(vel_yielder *y) {
    int64_t now = clock_monotonic_ns();
    if (!y->due) y->due = now + QUANTUM;
    return now >= y->due;
}

void yield_if_due(vel_engine *e, const char *phase) {
    engine_requires_lock(e);
    vel_yielder *y = e->yielding.batch;
    uint32_t interval = atomic_get_relaxed(&yield_interval);
    if (!y || (interval ? ++y->steps % interval : !is_due(y))) return;
    yield_suspend(e);
    if (interval) pause_point(PAUSE_BATCH, phase);
    yield_resume(e, y);
}

/* --- the threads that interleave -------------------------------------------------------------- */

static bool any_is_suspended(const vel_engine *e, vel_collection *const *collections,
                             size_t count) {
    for (size_t i = 0; i < count; i++)
        if (collection_is_suspended(e, collections[i])) return true;
    return false;
}

vel_status interleave_collections(vel_engine *e, vel_collection *const *collections, size_t count,
                                  bool nonblock) {
    if (nonblock) return commit_lock_acquire(&e->commit_lock, true);
    commit_lock_interleave(&e->commit_lock);
    if (any_is_suspended(e, collections, count)) commit_lock_await_finish(&e->commit_lock);
    return VEL_OK;
}

/* A collection may add no more than it leaves, so a busy one does not keep out the others. */
static bool has_allowance(vel_engine *e, vel_collection *c, int64_t size) {
    charge_last_admitted(e);
    int64_t left = e->yielding.memory_limit - memory_used(e) - size;
    return left > 0 && left > *bytes_added(e, c) + size;
}

bool interleave_admit(vel_engine *e, const vel_write *writes, size_t count) {
    engine_requires_lock(e);
    for (const vel_write *w = writes; w < writes + count; w++)
        if (collection_is_suspended(e, w->collection)) return false;
    if (!count || !has_allowance(e, writes->collection, (int64_t)body_bytes(writes, count)))
        return false;
    e->yielding.admitted = writes->collection;
    return !e->directory || e->options.sync_writes || background_request_sync(e);
}

void interleave_decline_waits(bool declines) { declines_waits = declines; }

bool interleave_declines_waits(void) { return declines_waits; }

bool interleave_end_for_repair(vel_engine *e, vel_status status) {
    engine_requires_lock(e);
    if (!engine_is_interleaving(e) || !keyspaces_can_repair(status)) return false;
    commit_lock_await_finish(&e->commit_lock);
    return true;
}
