/* commit.c: see commit.h. */
#include "write/commit.h"

#include "db/batch_seq.h"
#include "db/wake.h"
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

/* Acquire the lock, perhaps by interleaving. Returns VEL_OK, or VEL_BUSY if the thread declines. */
static vel_status lock_waiting(vel_engine *e, vel_write *writes, size_t count, int flags,
                               bool may_yield) {
    vel_commit_lock *lock = &e->commit_lock;
    bool is_large = batch_is_large(writes, count);
    if (is_large && interleave_declines_waits()) return VEL_BUSY;
    if (atomic_get_relaxed(&e->has_cold) && (!count || writes->id))
        engine_preload(e, writes, count);
    if (is_large) commit_lock_take_last(lock);
    else commit_lock_interleave(lock);
    if (may_yield && atomic_get_relaxed(&yield_interval)) commit_lock_await_ahead(lock);
    if (!engine_is_interleaving(e)) return VEL_OK;
    if (!(flags & APPLY_EXCLUSIVE) && interleave_admit(e, writes, count)) return VEL_OK;
    if (interleave_declines_waits()) {
        commit_lock_release(lock);
        return VEL_BUSY;
    }
    commit_lock_await_finish(lock);
    return VEL_OK;
}

/* The last step of commit_begin, for a batch that may block. */
static void begin_waiting(vel_engine *e, vel_write *writes, size_t count, vel_yielder *yielder) {
    if (engine_is_interleaving(e)) return;
    bool yields = yielder && commit_lock_may_suspend(&e->commit_lock);
    if (yields) yield_begin(e, yielder, writes, count);
    if (keyspaces_stall(&e->keyspaces, yields && yielder->is_large)) e->keyspaces.relieve_stall(e);
}

vel_status commit_begin(vel_engine *e, vel_write *writes, size_t count, int flags,
                        vel_yielder *yielder, vel_error *error) {
    vel_status status = engine_usable(e);
    if (status) return status;
    if (!(flags & APPLY_NONBLOCK)) {
        if ((status = lock_waiting(e, writes, count, flags, yielder != NULL))) return status;
    } else if (!commit_lock_try(&e->commit_lock)) {
        return VEL_BUSY;
    }
    status = engine_usable(e);
    /* Close does not wait for a write that cannot block, and frees the write buffer. */
    if (!status && (flags & APPLY_NONBLOCK) && keyspaces_stall(&e->keyspaces, false))
        status = VEL_BUSY;
    if (!status && vel_unlikely(atomic_get_relaxed(&e->log.failed)) && !only_checks(writes, count))
        status = log_refuse(&e->log, error);
    if (status) {
        commit_lock_release(&e->commit_lock);
        return status;
    }
    if (!(flags & APPLY_NONBLOCK)) begin_waiting(e, writes, count, yielder);
    commit_note_gil(e, flags);
    return VEL_OK;
}

void commit_release(vel_engine *e, bool has_frames, int64_t next_expiry) {
    /* Without a log, the flusher's only work is to release memory. */
    bool first = e->flusher_idle && (has_frames || e->slab.trims);
    bool wake = first || engine_next_expiry(e) < next_expiry;
    if (first) e->flusher_idle = false;  /* wake it once, not on every write until it runs */
    if (vel_unlikely(e->limbo.bytes > LIMBO_MAX)) epoch_collect(&e->limbo, &e->slab);
    e->limbo.attached = false;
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

void commit_end(vel_engine *e, const vel_outcome *outcome, int64_t next_expiry) {
    if (vel_unlikely(e->scratch.capacity > SCRATCH_MAX)) buffer_free(&e->scratch);
    if (vel_unlikely(e->index_batch->count)) index_batch_clear(e->index_batch);
    batch_seq_end(e);
    if (yield_is_allowed(e)) yield_end(e);
    evict_if_needed(e);
    if (vel_unlikely(e->ring.data)) changes_trim(e);
    commit_release(e, outcome->seq, next_expiry);
}
