/* events.c: see events.h. A batch is resolved under commit_lock: each of its jobs is read there,
 * and becomes one write. */
#include "queue/events.h"

#include "db/yield.h"
#include "queue/replicated.h"
#include "queue/upkeep.h"
#include "write/size_limit.h"

#define JOB_SIZE_MAX ((size_t)15 << 20)  /* bytes, as in store.py */
#define SETTLED_SIZE_MAX (BODY_SIZE_MAX - 4096)  /* bytes: the next claim must fit */
#define SMALL_RESULT 64u   /* bytes, about as much as a stripped job gives back */
#define SHORT_KEYS 4u      /* jobs whose keys a call that must not block can follow up */
#define ROUNDS_MAX 8       /* an event needs two, unless other claims of its job intervene */

typedef struct {
    vel_queue *q;
    found_job job, lease;
    job_change change;
    job_bytes id;      /* of the document to write */
    bool repeats;      /* the write only prepares the event */
    vel_buffer bytes;  /* the id and the body of each write */
    vel_buffer scratch;
    uint8_t few[1024];
} resolver;

static void resolver_open(resolver *r, vel_queue *q) {
    r->q = q;
    found_open(&r->job);
    found_open(&r->lease);
    buffer_borrow(&r->bytes, r->few, sizeof r->few);
    r->scratch = (vel_buffer){0};
}

static void resolver_close(resolver *r) {
    found_close(&r->job);
    found_close(&r->lease);
    buffer_free(&r->bytes);
    buffer_free(&r->scratch);
}

/* Point a write at its part of r->bytes, which has stopped moving. Returns the next part. */
static const uint8_t *bind_write(vel_write *w, const uint8_t *at) {
    w->id = at;
    w->body = at + w->id_size;
    return w->body + w->body_size;
}

static const job_view *view_of(vel_queue *q, job_bytes fields, job_view *out) {
    if (!fields.size) return NULL;
    job_view_open(out, &q->c->queue->names, q->c->names, fields.at, fields.size);
    return out;
}

/* --- one job ---------------------------------------------------------------------------------- */

static vel_status check_size(vel_queue *q, size_t size) {
    if (size <= JOB_SIZE_MAX) return VEL_OK;
    return vel_fail(q->error, VEL_E_TOO_LARGE, 0, NULL, 0,
                    "a job must be at most 15,728,640 bytes, got %zu. Store the data elsewhere, "
                    "and put a reference to it", size);
}

/* A job with a key begins blocked, unless it is certainly the only one. */
static vel_status create(resolver *r, const job_event *put, const job_target *t, size_t offset) {
    vel_queue *q = r->q;
    job_view fields;
    text_part key;
    vel_status status = check_size(q, size_for_limits(q->e, q->c, t->fields.at, t->fields.size));
    if (status) return status;
    bool blocked =
        view_of(q, t->fields, &fields) && text_part_open(&key, job_value(&fields, JOB_KEY));
    if (blocked && !q->keys)
        return vel_fail(q->error, VEL_E_INVALID, 0, NULL, 0,
                        "the queue has lost its index of keys, by a restore or a drop. Open the "
                        "database again, which rebuilds it");
    if (blocked && !offset) blocked = !(status = queue_has_key(q, key.key));
    job_create(&r->change, put, t->fields, offset, blocked);
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

static size_t size_with_fields(const resolver *r, const job_target *t) {
    return size_for_limits(r->q->e, r->q->c, r->job.record.body, r->job.record.body_size) +
           size_for_limits(r->q->e, r->q->c, t->fields.at, t->fields.size);
}

static vel_status replace_held(resolver *r, const job_event *put, const job_target *t) {
    const job_view *job = &r->job.view;
    size_t where;
    const char *why;
    if (!job_has(job, JOB_WORKER)) return VEL_OK;  /* a worker of 0.2.0 could delete both */
    value_parts next = job_value(job, JOB_NEXT);
    size_t freed =
        next.kind == KIND_OBJECT ? size_for_limits(r->q->e, r->q->c, next.data, next.size) : 0;
    vel_status status = check_size(r->q, size_with_fields(r, t) - freed);
    if (!status) status = create(r, put, t, 0);
    if (!status) status = job_defer(&r->change, &r->scratch);
    if (!status &&
        body_validate(r->scratch.data, r->scratch.size, names_count(r->q->c->names), &where, &why))
        return vel_fail(r->q->error, VEL_E_TOO_LARGE, 0, NULL, 0, "invalid replacement: %s", why);
    return status;
}

/* A job's own `due` must not precede that of its lease document. */
static void prolong(resolver *r, const job_event *event, int64_t end, bool has_lease) {
    end = lease_prolonged(&r->job.view, event, end, r->q->now);
    r->repeats = has_lease && end > job_int(&r->job.view, JOB_DUE);
    lease_set(&r->change, end, r->repeats);
    if (has_lease && !r->repeats) r->id = found_id(&r->lease);
}

static vel_status change_held(resolver *r, const job_event *event, const job_target *t) {
    const job_view *job = &r->job.view;
    vel_status status = queue_read_link(r->q, job, JOB_LEASE_ID, &r->lease);
    if (status && status != VEL_NOT_FOUND) return status;
    bool has_lease = !status;
    /* A call that must not block could leave the lease document behind. */
    if (has_lease && r->q->mode != MODE_BLOCKING) return VEL_BUSY;
    int64_t end = job_int(has_lease ? &r->lease.view : job, JOB_DUE);
    bool has_ended = end <= r->q->now;
    if (event->kind == EVENT_UNCLAIM) {
        job_unclaim(&r->change, job);
    } else if (event->kind < EVENT_CANCEL) {
        if (has_ended) return VEL_OK;
        if (event->kind == EVENT_EXTEND && event->backoff > 0) {
            job_set_deadline(&r->change, event->backoff);
            return VEL_OK;
        }
        if (event->kind >= EVENT_EXTEND) {
            prolong(r, event, end, has_lease);
            return VEL_OK;
        }
        if (t->fields.size && size_with_fields(r, t) > SETTLED_SIZE_MAX)
            return vel_fail(r->q->error, VEL_E_TOO_LARGE, 0, NULL, 0,
                            "a job with its result or error must be less than 16 MiB");
        job_settle(&r->change, job, event, t->fields);
    } else if ((r->repeats = has_ended)) {
        job_promote(&r->change, job, end);
    } else if (event->kind == EVENT_REPLACE) {
        return replace_held(r, event, t);
    } else {
        job_control(&r->change, job, event->kind);
    }
    if (has_lease)  /* which the upkeep removes */
        queue_note_push(r->q->c->queue,
                        (queue_note){NOTE_ID, r->lease.record.id, r->lease.record.id_size});
    return VEL_OK;
}

static bool has_token(const job_view *job, int64_t token) {
    value_parts own = job_value(job, JOB_TOKEN);
    return own.kind == KIND_INT && own.number == token;
}

static vel_status change(resolver *r, const job_event *event, const job_target *t) {
    vel_status status = queue_read_id(r->q, t->id, &r->job);
    if (status && status != VEL_NOT_FOUND) return status;
    if (event->kind < EVENT_CANCEL && (status || !has_token(&r->job.view, t->token))) return VEL_OK;
    if (!status && job_state_is(&r->job.view, "held")) return change_held(r, event, t);
    if (event->kind == EVENT_UNCLAIM) job_unclaim(&r->change, &r->job.view);
    if (event->kind == EVENT_REPLACE) return create(r, event, t, 0);
    if (!status && event->kind >= EVENT_CANCEL) job_control(&r->change, &r->job.view, event->kind);
    return VEL_OK;
}

/* Make *w the write for an event, which is at position `offset` in its batch. */
static vel_status resolve(resolver *r, job_event event, job_target *t, size_t offset,
                          vel_write *w) {
    job_view fields;
    if (offset >= SHORT_KEYS && r->q->keys && r->q->mode != MODE_BLOCKING) return VEL_BUSY;
    if (event.kind == EVENT_CHANGE)
        event = event_of_change(event, view_of(r->q, t->fields, &fields));
    if (event.kind == EVENT_RENEW) event.duration = t->lease;
    queue_change_open(r->q, &r->change, t->fields.size);
    r->id = t->id;
    r->repeats = false;
    vel_status status =
        event.kind == EVENT_PUT ? create(r, &event, t, offset) : change(r, &event, t);
    if (!status) status = queue_write(r->q, r->id, &r->change, &r->bytes, w);
    if (event.kind == EVENT_PUT) w->require = REQUIRE_ABSENT;
    t->applied = r->change.kind != CHANGE_NONE && !r->repeats;
    return status;
}

/* --- events ----------------------------------------------------------------------------------- */

typedef struct {
    resolver r;
    const job_event *event;
    job_target *jobs;
    size_t count;
    queue_progress next;  /* after the current round */
} applying;

static vel_status resolve_events(void *context, vel_write *writes, vel_error *error) {
    applying *x = context;
    vel_status status = queue_open(x->r.q);
    x->r.bytes.size = 0;
    /* Each job of a put uses a time as its sequence. */
    x->next = (queue_progress){.clock = x->r.q->now + (int64_t)x->count, .jobs = (int64_t)x->count};
    for (size_t i = 0; !status && i < x->count; i++) {
        yield_step(x->r.q->e, "resolve");
        status = resolve(&x->r, *x->event, &x->jobs[i], i, &writes[i]);
        if (!status && x->r.repeats) x->next.jobs = 0;
    }
    queue_mark(x->r.q, &x->next);
    const uint8_t *at = x->r.bytes.data;
    for (size_t i = 0; !status && i < x->count; i++) at = bind_write(&writes[i], at);
    if (status) writes->id = NULL;  /* so that a retry does not preload them */
    return status;
}

/* An error is left out if it does not fit, but a result is not. */
static int memory_flags(const applying *x) {
    if (x->event->kind == EVENT_PUT || x->event->kind == EVENT_REPLACE) return 0;
    for (size_t i = 0; x->event->kind == EVENT_DONE && i < x->count; i++)
        if (x->jobs[i].fields.size > SMALL_RESULT) return APPLY_HEADROOM;
    return APPLY_DRAINS;
}

static vel_status apply_round(applying *x, vel_write *writes) {
    vel_queue *q = x->r.q;
    vel_outcome outcome = {0};
    for (size_t i = 0; i < x->count; i++) {
        job_bytes id = x->jobs[i].id;
        write_begin(&writes[i], q->c, q->name, engine_hash(q->e, id.at, id.size), id.at, id.size,
                    WRITE_PUT, REQUIRE_NONE);
    }
    int flags = apply_flags(q->mode) | memory_flags(x);
    vel_status status = engine_apply_resolved(q->e, writes, x->count, resolve_events, x, q->now,
                                              flags, &outcome, q->error);
    if (outcome.seq) q->seq = outcome.seq;
    for (size_t i = 0; status && i < x->count; i++) x->jobs[i].applied = false;
    if (status == VEL_MISMATCH && outcome.unmet == UNMET_PRESENT) status = VEL_OK;
    if (!status) q->progress = x->next;
    return status;
}

/* A replica cannot rely on the notes of the lease documents that have become unused. */
static VEL_ONE_COPY vel_status remove_leases(vel_queue *q, const job_target *jobs, size_t count) {
    char id[LEASE_ID_SIZE];
    vel_status status = replica_may_have_leases(q->e, q->c) ? VEL_OK : VEL_NOT_FOUND;
    queue_mark(q, &q->progress);
    clock_set_fixed(q->now = q->progress.clock + 1);
    for (size_t i = 0; !status && i < count; i++)
        status = upkeep_lease(q, lease_id_of(jobs[i].id, jobs[i].token, id));
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

vel_status jobs_apply(vel_queue *q, const job_event *event, job_target *jobs, size_t count) {
    applying x;  /* too large to clear */
    vel_write few[SHORT_STEPS], *writes = few;
    vel_status status = VEL_OK;
    if (count > 1 && event->kind >= EVENT_CANCEL && event->kind != EVENT_PUT)
        return vel_fail(q->error, VEL_E_INVALID, 0, NULL, 0, "this event must have one job");
    if (count > SHORT_STEPS && q->mode != MODE_BLOCKING) return VEL_BUSY;
    if (count > SHORT_STEPS && !(writes = malloc(count * sizeof *writes))) return VEL_E_NOMEM;
    resolver_open(&x.r, q);
    x.event = event;
    x.jobs = jobs;
    x.count = count;
    for (int round = 0; !status && !q->progress.jobs && round < ROUNDS_MAX; round++)
        if (!q->is_replica || !(status = replica_begin_step(q))) status = apply_round(&x, writes);
    resolver_close(&x.r);
    if (writes != few) free(writes);
    if (status) return status;
    if (q->is_replica) return event->kind == EVENT_PUT ? VEL_OK : remove_leases(q, jobs, count);
    upkeep_follow(q, count);
    return VEL_OK;
}

/* --- transactions ----------------------------------------------------------------------------- */

typedef struct {
    resolver r;
    const vel_write *given;
    size_t count;
    vel_outcome *outcome;
} committing;

static bool is_of_job(const vel_write *w) { return w->kind >= WRITE_DONE; }

static vel_queue *queue_of(vel_queue *q, const vel_write *w) {
    q->c = w->collection;
    q->name = w->name;
    return q;
}

/* A replacement that has arrived during an attempt wins over the job's own successor. */
static vel_status resolve_enqueue(resolver *r, job_event put, job_target *t, size_t offset,
                                  vel_write *w) {
    vel_status status = queue_read_id(r->q, t->id, &r->job);
    bool is_replaced = !status && job_has(&r->job.view, JOB_NEXT);
    if (!status || status == VEL_NOT_FOUND) status = resolve(r, put, t, offset, w);
    if (is_replaced) w->kind = WRITE_CHECK;
    w->require = REQUIRE_NONE;
    return status;
}

static vel_status resolve_write(resolver *r, const vel_write *given, size_t offset, vel_write *w,
                                vel_outcome *outcome) {
    int64_t first = given->expected_stamp, second = (int64_t)given->expected_version;
    job_event event = given->kind == WRITE_DONE
                          ? (job_event){.kind = EVENT_DONE, .duration = second}
                          : (job_event){.kind = EVENT_PUT, .at = first, .ttl = second};
    job_target job = {{given->id, given->id_size}, {given->body, given->body_size}, first, 0, 0};
    vel_status status = queue_open(queue_of(r->q, given));
    if (!status)
        status = (given->kind == WRITE_DONE ? resolve : resolve_enqueue)(r, event, &job, offset, w);
    if (status ? status != VEL_MISMATCH : job.applied) return status;
    outcome->unmet = status ? UNMET_DROPPED : UNMET_LEASE;
    return VEL_MISMATCH;
}

static vel_status resolve_commit(void *context, vel_write *writes, vel_error *error) {
    committing *x = context;
    vel_status status = VEL_OK;
    writes->id = x->given->id;
    x->r.bytes.size = 0;
    for (size_t i = 0, offset = 0; !status && i < x->count; i++) {
        if (!is_of_job(&x->given[i])) continue;
        yield_step(x->r.q->e, "resolve");
        x->outcome->failed = i;
        status = resolve_write(&x->r, &x->given[i], offset++, &writes[i], x->outcome);
    }
    const uint8_t *at = x->r.bytes.data;
    for (size_t i = 0; !status && i < x->count; i++)
        if (is_of_job(&x->given[i])) at = bind_write(&writes[i], at);
    if (status) writes->id = NULL;  /* as above */
    return status;
}

/* Only a transaction that completes a job may use the headroom. */
static int commit_memory_flags(const vel_write *writes, size_t count) {
    bool completes = false, adds = false;
    for (const vel_write *w = writes; w < writes + count; w++) {
        completes |= w->kind == WRITE_DONE;
        adds |= w->body_size > (w->kind == WRITE_DONE ? SMALL_RESULT : 0);
    }
    return !completes ? 0 : adds ? APPLY_HEADROOM : APPLY_DRAINS;
}

static VEL_ONE_COPY vel_status commit(vel_queue *q, vel_write *given, size_t count, int flags,
                                      vel_outcome *outcome) {
    committing x;  /* too large to clear */
    vel_write few[SHORT_STEPS], *writes = few;
    if (count > SHORT_STEPS && !(writes = malloc(count * sizeof *writes))) return VEL_E_NOMEM;
    memcpy(writes, given, count * sizeof *writes);
    resolver_open(&x.r, q);
    x.given = given;
    x.count = count;
    x.outcome = outcome;
    flags |= commit_memory_flags(given, count);
    vel_status status = engine_apply_resolved(q->e, writes, count, resolve_commit, &x, q->now,
                                              flags, outcome, q->error);
    for (size_t i = 0; !status && i < count; i++) {
        given[i].version = writes[i].version;
        given[i].existed = writes[i].existed;
    }
    resolver_close(&x.r);
    if (writes != few) free(writes);
    if (status) return status;
    for (size_t i = 0; i < count; i++)
        if (is_of_job(&given[i])) upkeep_follow(queue_of(q, &given[i]), 1);
    if (q->seq) outcome->seq = q->seq;
    return VEL_OK;
}

vel_status jobs_commit(vel_engine *e, vel_write *writes, size_t count, int64_t now, int flags,
                       vel_outcome *outcome, vel_error *error) {
    size_t i = count;
    while (i && !is_of_job(&writes[i - 1])) i--;
    if (!i) return engine_apply(e, writes, count, now, flags, outcome, error);
    call_mode mode = flags & APPLY_HAS_GIL    ? MODE_ATTACHED
                     : flags & APPLY_NONBLOCK ? MODE_NONBLOCK
                                              : MODE_BLOCKING;
    return commit(&(vel_queue){.e = e, .now = now, .mode = mode, .error = error}, writes, count,
                  flags, outcome);
}
