/* disk_full.c: see disk_full.h. */
#include "write/disk_full.h"

#include "db/wake.h"
#include "log/space_policy.h"
#include "snapshot/retention.h"
#include "write/soft_limit.h"

#define FUTILE_PASSES_MAX 3  /* other writers may take the renewed allowance first */

uint64_t disk_full_floor(const vel_engine *e, const vel_write *writes, size_t count,
                         reserve_use use) {
    uint64_t floor = atomic_get_relaxed(&e->log.floor);
    if (use == RESERVE_DELETES || e->options.deterministic) return 0;
    if (e->options.soft_limit && !soft_limit_local_bytes(writes, count)) return 0;
    return use == RESERVE_JOBS ? floor / 2 : floor;
}

void disk_full_set_floor(vel_engine *e, uint64_t bytes) {
    atomic_set_relaxed(&e->log.floor, bytes);
}

bool disk_full_reclaim(vel_engine *e, bool thorough) {
    if (!e->directory || engine_enter(e)) return false;
    unsigned demand = thorough ? DEMAND_SPACE | DEMAND_ALL : DEMAND_SPACE;
    uint64_t seen = UINT64_MAX;
    (void)background_wait_space(e, demand, &seen);  /* only sets `seen` */
    bool reclaimed = background_wait_space(e, demand, &seen);
    engine_leave(e);
    return reclaimed;
}

static unsigned demand_of(const disk_full_state *state) {
    return state->borrows ? DEMAND_SPACE | DEMAND_ALL : DEMAND_SPACE;
}

/* Whether a pass might make space for the refused frame. It would also discard the history. */
static bool could_fit(vel_engine *e, uint64_t size, uint64_t free) {
    const vel_log *log = &e->log;
    uint64_t most = log_segment_size(log) + log->obsolete_bytes;
    most += runs_measure(e->keyspaces.runs).bytes;
    for (uint32_t i = 0; i < log->count; i++) {
        const vel_segment *s = log->list[i];
        bool has_garbage = s->put_bytes > s->live_bytes || s->tombstone_bytes;
        most += has_garbage || s->kind != SEGMENT_LOG ? s->allocated : s->allocated - s->tail;
    }
    return size <= most || size - most <= free;
}

/* Even a pass that removes no file is worth a retry, since it seals segments. */
static bool wait_for_space(vel_engine *e, disk_full_state *state) {
    if (state->futile_passes >= (state->borrows ? FUTILE_PASSES_MAX : 1)) return false;
    bool reclaimed = background_wait_space(e, demand_of(state), &state->reclaims_seen);
    state->futile_passes = reclaimed ? 0 : state->futile_passes + 1;
    return true;
}

bool disk_full_retry(vel_engine *e, int flags, disk_full_state *state, const vel_error *error) {
    background_retry_later(e);
    if (!file_error_is_disk_full(error) || flags & APPLY_NONBLOCK) return false;
    uint64_t seq = atomic_get_acquire(&e->log.seq);
    if (flags & APPLY_NO_WAIT) {
        if (atomic_exchange_acq_rel(&e->space_requested_seq, seq) != seq)
            background_request_pass(e, demand_of(state));
        return false;
    }
    if (retention_free_disk(e)) return true;
    uint64_t free = file_system_free(e->directory->fd);
    free = free > state->floor ? free - state->floor : 0;
    commit_lock_take(&e->commit_lock);
    bool is_hopeless = !state->borrows && !could_fit(e, state->size, free);
    bool failed = clock_monotonic_ns() < e->compaction_next;
    commit_lock_release(&e->commit_lock);
    /* The writes since the last refusal may have emptied a segment. */
    if (state->borrows && seq != atomic_get_relaxed(&e->loan_refused_seq)) failed = false;
    if (failed || is_hopeless || !wait_for_space(e, state)) {
        if (state->borrows) atomic_set_relaxed(&e->loan_refused_seq, seq);
        return false;
    }
    /* If the preallocator has already grown the log, the retry would not clear the message. */
    commit_lock_take(&e->commit_lock);
    e->log.full_text[0] = 0;
    commit_lock_release(&e->commit_lock);
    return true;
}
