/* upkeep.c: see upkeep.h. */
#include "queue/upkeep.h"

#include "write/apply.h"

void step_open(queue_step *s, vel_queue *q, step_plan plan) {
    s->q = q;
    s->plan = plan;
    s->is_optional = s->is_rejected = false;
    s->expired = NULL;
    s->cost = 0;
    found_open(&s->job);
    found_open(&s->other);
    buffer_borrow(&s->bytes, s->few, sizeof s->few);
}

void step_close(queue_step *s) {
    found_close(&s->job);
    found_close(&s->other);
    buffer_free(&s->bytes);
}

static vel_status choose(void *context, vel_write *w, vel_error *error) {
    queue_step *s = context;
    vel_status status = queue_open(s->q);
    if (status) return status;
    queue_change_open(s->q, &s->change, 0);
    s->bytes.size = s->job.bytes.size = 0;
    s->expired = NULL;
    status = s->plan(s);
    if (!status) status = queue_write(s->q, s->id, &s->change, &s->bytes, w);
    if (status || !s->expired) return status;
    w->flags = WRITE_IF_EXPIRY | WRITE_AUTOMATIC;  /* as in write/reap.c */
    w->expected_stamp = s->expired->record.expiry;
    return VEL_OK;
}

vel_status step_run(queue_step *s) {
    vel_queue *q = s->q;
    vel_outcome outcome = {0};
    vel_write w;
    if (q->mode != MODE_BLOCKING && s->cost >= SHORT_STEPS) return VEL_BUSY;
    write_begin(&w, q->c, q->name, 0, NULL, 0, WRITE_MERGE, REQUIRE_PRESENT);
    int flags = apply_flags(q->mode) | (s->is_optional ? APPLY_HEADROOM : APPLY_DRAINS);
    vel_status status = engine_apply_chosen(q->e, &w, choose, s, q->now, flags, &outcome, q->error);
    if (status == VEL_E_UNIQUE || status == VEL_E_UNINDEXABLE || status == VEL_E_SCHEMA) {
        if (status == VEL_E_UNIQUE) index_conflict_free(q->error->conflict);
        s->is_rejected = true;
        status = engine_apply_chosen(q->e, &w, choose, s, q->now, flags, &outcome, q->error);
        s->is_rejected = false;
    }
    if (!status) q->seq = outcome.seq;
    if (!status && s->expired) atomic_add_relaxed(&q->e->expired_count, 1);
    /* Many removals take time, which must not shorten the lease of a job that is claimed next. */
    if (s->expired && !q->is_replica) q->now = engine_now(q->e);
    s->cost += 1 + (int64_t)(s->job.bytes.size / STEP_BYTES);
    return status == VEL_END ? VEL_OK : status;
}

/* --- plans ------------------------------------------------------------------------------------ */

vel_status expiry_plan(queue_step *s, const found_job *job) {
    s->expired = job;
    if (job->record.expiry > s->q->now) return VEL_END;  /* the next step has a later time */
    s->id = found_id(job);
    s->change.kind = CHANGE_DELETE;
    return VEL_OK;
}

static vel_status promote_at(queue_step *s, int64_t due) {
    if (queue_job_has_expired(s->q, &s->job)) return expiry_plan(s, &s->job);
    s->id = found_id(&s->job);
    if (s->is_rejected && job_has(&s->job.view, JOB_NEXT)) job_reject_next(&s->change, due);
    else job_promote(&s->change, &s->job.view, due);
    return VEL_OK;
}

vel_status promotion_plan(queue_step *s) { return promote_at(s, job_int(&s->job.view, JOB_DUE)); }

/* Read the held job of the lease document s->other. */
static vel_status read_leased_job(queue_step *s) {
    vel_status status = queue_read_link(s->q, &s->other.view, LEASE_JOB, &s->job);
    return status || job_state_is(&s->job.view, "held") ? status : VEL_NOT_FOUND;
}

/* Examine the lease document s->other. */
static vel_status lease_plan(queue_step *s) {
    if (queue_job_has_expired(s->q, &s->other)) return expiry_plan(s, &s->other);
    int64_t due = job_int(&s->other.view, JOB_DUE);
    vel_status status = read_leased_job(s);
    if (!status) return due > s->q->now ? VEL_NOT_FOUND : promote_at(s, due);
    s->id = found_id(&s->other);
    s->change.kind = CHANGE_DELETE;
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

static bool is_blocked(const found_job *job) { return job_int(&job->view, JOB_DUE) == DUE_BLOCKED; }

/* Read the job of a key that must be unblocked or blocked, or that has expired, into s->job. */
static vel_status find_misplaced(queue_step *s, job_bytes key) {
    vel_queue *q = s->q;
    uint8_t id[ID_SIZE_MAX];
    job_bytes turn = {id, 0};
    vel_status status = q->keys ? queue_find_turn(q, key, &s->job) : VEL_NOT_FOUND;
    if (!status) {
        if (is_blocked(&s->job) || queue_job_has_expired(q, &s->job)) return VEL_OK;
        memcpy(id, s->job.record.id, turn.size = s->job.record.id_size);
    } else if (status != VEL_NOT_FOUND) {
        return status;
    }
    return q->slots ? queue_find_out_of_turn(q, key, turn, &s->job) : VEL_NOT_FOUND;
}

static vel_status key_plan(queue_step *s, job_bytes key) {
    vel_status status = find_misplaced(s, key);
    if (status) return status;
    /* Replicas examine a key at different times, so they leave this to a claim or to expiry. */
    if (queue_job_has_expired(s->q, &s->job))
        return s->q->is_replica ? VEL_NOT_FOUND : expiry_plan(s, &s->job);
    s->id = found_id(&s->job);
    if (s->is_rejected && s->q->is_replica) job_reject_turn(&s->change);
    else if (is_blocked(&s->job)) job_unblock(&s->change, &s->job.view);
    else job_block(&s->change, &s->job.view);
    return VEL_OK;
}

static vel_status document_plan(queue_step *s, job_bytes id) {
    const job_view *found = &s->other.view;
    vel_status status = queue_read_id(s->q, id, &s->other);
    if (status || job_state_is(found, "lease")) return status ? status : lease_plan(s);
    if (!s->other.record.expiry || !job_state_is(found, "ready") || !job_has(found, JOB_CLAIMS))
        return VEL_NOT_FOUND;
    /* A client of 0.2.0 has revived it, and has left the expiry of keep_dead. */
    s->id = found_id(&s->other);
    s->change.kind = CHANGE_MERGE;
    return VEL_OK;
}

/* A note stays until it needs no write, because the write may fail. */
static vel_status note_plan(queue_step *s, queue_state *state) {
    queue_note note = queue_note_top(state);
    vel_status status =
        (note.kind == NOTE_KEY ? key_plan : document_plan)(s, (job_bytes){note.bytes, note.size});
    if (status != VEL_NOT_FOUND) return status;
    queue_note_pop(state);
    return VEL_END;
}

static vel_status timer_plan(queue_step *s) {
    vel_status status = queue_find_due_lease(s->q, &s->other);
    if (!status) return lease_plan(s);
    if (status == VEL_NOT_FOUND) status = queue_find_due(s->q, &s->job);
    return status ? status : promotion_plan(s);
}

static vel_status sweep_plan(queue_step *s, queue_state *state) {
    entries keys;
    entries_open(&keys, s->q->keys, NO_PREFIX);
    if (state->swept.size) entries_skip(&keys, (job_bytes){state->swept.data, state->swept.size});
    vel_status status = entries_next(&keys, s->q);
    job_bytes key = status ? NO_PREFIX : entries_part(&keys, 0);
    if (!status) status = key_plan(s, key);
    if (status != VEL_NOT_FOUND) return status;
    state->swept.size = 0;
    if (key.size) return buffer_append(&state->swept, key.at, key.size) ? VEL_E_NOMEM : VEL_END;
    state->sweeps--;
    return VEL_END;
}

vel_status upkeep_plan(queue_step *s) {
    queue_state *state = s->q->c->queue;
    if (s->duties & UPKEEP_NOTES && state->has_notes) return note_plan(s, state);
    vel_status status = s->duties & UPKEEP_TIMERS ? timer_plan(s) : VEL_NOT_FOUND;
    bool sweeps = status == VEL_NOT_FOUND && s->duties & UPKEEP_SWEEP && state->sweeps;
    return sweeps ? sweep_plan(s, state) : status;
}

static vel_status unused_lease_plan(queue_step *s) {
    if (s->q->c->queue->rules.lease_due == INT64_MAX) return VEL_NOT_FOUND;
    vel_status status = queue_read_id(s->q, s->id, &s->other);
    if (status) return status;
    status = read_leased_job(s);
    s->change.kind = CHANGE_DELETE;
    return !status ? VEL_NOT_FOUND : status == VEL_NOT_FOUND ? VEL_OK : status;
}

vel_status upkeep_lease(vel_queue *q, job_bytes id) {
    queue_step s;
    step_open(&s, q, unused_lease_plan);
    s.id = id;
    vel_status status = step_run(&s);
    step_close(&s);
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

vel_status upkeep_run(vel_queue *q, int duties) {
    queue_step s;
    vel_status status;
    step_open(&s, q, upkeep_plan);
    s.duties = duties;
    do status = step_run(&s);
    while (!status && s.cost < UPKEEP_STEPS);
    step_close(&s);
    if (status == VEL_E_UNIQUE) index_conflict_free(q->error->conflict);
    return status == VEL_NOT_FOUND ? VEL_OK : status ? status : VEL_END;
}

void upkeep_follow(vel_queue *q, size_t count) {
    if (!atomic_get_relaxed(&q->c->queue->has_notes) || q->e->options.deterministic) return;
    bool may_wait = write_locks_may_wait();
    write_locks_decline_waits(true);  /* the call has succeeded, so it must not wait for long */
    while (count-- && upkeep_run(q, UPKEEP_NOTES) == VEL_END) {}
    write_locks_decline_waits(!may_wait);
}
