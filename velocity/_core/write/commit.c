/* commit.c: see commit.h. */
#include "write/commit.h"

#include "db/batch_seq.h"
#include "db/wake.h"
#include "db/yield.h"
#include "index/index.h"
#include "keydir/evict.h"
#include "keydir/read.h"

#define SCRATCH_MAX ((size_t)16 << 10)  /* bytes: a larger buffer is freed after a batch */
#define LIMBO_MAX ((uint64_t)64 << 10)  /* bytes: a larger limbo list is reclaimed at once */

/* Whether a batch only validates reads, and so needs no log. */
static bool only_checks(const vel_write *writes, size_t count) {
    bool only = true;
    for (size_t i = 0; i < count && only; i++)
        only = writes[i].kind == WRITE_CHECK || writes[i].kind == WRITE_UNCHANGED;
    return only;
}

vel_status commit_begin(vel_engine *e, vel_write *writes, size_t count, int flags,
                        vel_error *error) {
    vel_status status = engine_usable(e);
    if (status) return status;
    /* Write stall: the checkpointer has fallen behind the writers, and memory is bounded. */
    bool full = atomic_get_relaxed(&e->keyspaces.write_buffer.bytes) > e->keyspaces.buffer_limit;
    if (!(flags & APPLY_NONBLOCK)) {
        if (count > INTERLEAVED_MAX && interleave_declines(writes, count)) return VEL_BUSY;
        bool preload = atomic_get_relaxed(&e->has_cold) && (!count || writes->id);
        if (preload) engine_preload(e, writes, count);
        commit_lock_interleave(&e->commit_lock);
        if (engine_is_interleaving(e) &&
            (status = interleave_writes(e, writes, count, flags & APPLY_EXCLUSIVE)))
            return status;
        if (vel_unlikely(full) && !engine_is_interleaving(e)) e->keyspaces.relieve_stall(e);
    } else if (vel_unlikely(full) || !commit_lock_try(&e->commit_lock)) {
        return VEL_BUSY;
    }
    status = engine_usable(e);
    if (!status && vel_unlikely(atomic_get_relaxed(&e->log.failed)) && !only_checks(writes, count))
        status = log_refuse(&e->log, error);
    if (status) commit_lock_release(&e->commit_lock);
#ifndef VEL_FREE_THREADED
    else e->limbo.attached = (flags & APPLY_HAS_GIL) != 0;
#endif
    return status;
}

void commit_end(vel_engine *e, const vel_outcome *outcome, int64_t next_expiry) {
    if (vel_unlikely(e->scratch.capacity > SCRATCH_MAX)) buffer_free(&e->scratch);
    if (vel_unlikely(e->index_batch->count)) index_batch_clear(e->index_batch);
    batch_seq_end(e);
    if (yield_is_allowed(e)) yield_end(e);
    evict_if_needed(e);
    /* Without a log, the flusher's only work is to release memory. */
    bool first = e->flusher_idle && (outcome->seq || e->slab.trims);
    bool wake = first || engine_next_expiry(e) < next_expiry;
    if (first) e->flusher_idle = false;  /* wake it once, not on every write until it runs */
    if (vel_unlikely(e->limbo.bytes > LIMBO_MAX)) epoch_collect(&e->limbo, &e->slab);
    e->limbo.attached = false;
    if (vel_unlikely(e->ring.data)) changes_trim(e);
    bool watched = atomic_get_relaxed(&e->changes) && !e->options.sync_writes;
    bool preallocate = background_request_region(e) | log_needs_prealloc(&e->log);
    bool checkpoint = keyspaces_should_flush(&e->keyspaces) && !e->keyspaces.checkpointer_notified;
    if (vel_unlikely(checkpoint)) e->keyspaces.checkpointer_notified = true;
    commit_lock_release(&e->commit_lock);
    if (vel_unlikely(wake)) background_wake_flusher(e);
    if (vel_unlikely(preallocate)) background_wake_preallocator(e);
    if (vel_unlikely(checkpoint)) background_wake_checkpointer(e);
    if (vel_unlikely(watched)) changes_wake(e);
}
