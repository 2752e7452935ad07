/* replicated.c: see replicated.h. */
#include "queue/replicated.h"

#include "queue/upkeep.h"

/* Returns VEL_NOT_FOUND if no key has to be examined. Requires: commit_lock. */
static vel_status order_keys(vel_queue *q) {
    vel_status status = queue_open(q);
    if (status) return status;
    queue_state *state = q->c->queue;
    if (!state->sweeps) return state->has_notes ? queue_notes_sort(state) : VEL_NOT_FOUND;
    while (state->has_notes) queue_note_pop(state);
    state->swept.size = 0;
    state->sweeps = 1;
    return VEL_OK;
}

vel_status replica_unblock(vel_queue *q) {
    if (commit_lock_acquire(&q->e->commit_lock, q->mode != MODE_BLOCKING)) return VEL_BUSY;
    vel_status status = order_keys(q);
    commit_lock_release(&q->e->commit_lock);
    if (status) return status == VEL_NOT_FOUND || status == VEL_MISMATCH ? VEL_OK : status;
    do status = upkeep_run(q, UPKEEP_NOTES | UPKEEP_SWEEP);
    while (status == VEL_END);
    return is_rejection(status) ? VEL_OK : status;  /* the job can neither start nor die */
}

vel_status replica_begin_step(vel_queue *q) {
    queue_mark(q, &q->progress);
    clock_set_fixed(q->now = q->progress.clock + 1);
    vel_status status = replica_unblock(q);
    clock_set_fixed(++q->now);
    return status;
}

bool replica_may_unblock(vel_engine *e, vel_collection *c) {
    if (!commit_lock_try(&e->commit_lock)) return true;
    const queue_state *s = c->queue;
    vel_queue q = {.e = e, .c = c};
    bool may = !s || !s->has_rules || s->has_notes || s->sweeps || queue_find_indexes(&q) ||
               queue_has_other_turns(&q, s);
    commit_lock_release(&e->commit_lock);
    return may;
}

bool replica_may_have_leases(vel_engine *e, const vel_collection *c) {
    if (!commit_lock_try(&e->commit_lock)) return true;
    bool may = !c->queue || !c->queue->has_rules || c->queue->rules.lease_due != INT64_MAX;
    commit_lock_release(&e->commit_lock);
    return may;
}
