/* claim.c: see claim.h. */
#include "queue/claim.h"

#include "queue/read_ahead.h"
#include "queue/replicated.h"
#include "queue/upkeep.h"
#include "value/value_inline.h"
#include "value/value_write.h"
#include "write/size_limit.h"

#define CLAIM_BYTES ((size_t)16 << 20)  /* a claim ends once its jobs exceed this size */
#define LARGE_JOB ((uint32_t)16 << 10)  /* bytes: a job of this size gets a lease document */
#define SEARCH_STEPS 4096               /* after which a claim stops looking for a job */
#define CLAIMS_PER_SWEEP 8u             /* of one key, while there are ready jobs */
#define HEAD_MAX 48u                    /* bytes of a result before its first job */

typedef struct {
    queue_step s;  /* first, so that a pointer to it is one to the struct */
    const claim_options *o;
    job_claim claim;
    int64_t time_limit, keep;
    int64_t free_removals;  /* of expired jobs, which must not hide the jobs behind them */
    bool is_begun, schedule_is_due;
    bool holds;           /* the current step claims a job */
    queue_progress next;  /* after the current step */
    size_t job_size;      /* of the job that it examines */
    vel_buffer *out;
    size_t size;          /* of *out, up to the last job that is claimed */
    char lease_id[LEASE_ID_SIZE];
} claiming;

/* --- the result ------------------------------------------------------------------------------- */

static bool reply_int(vel_buffer *out, int64_t value) {
    if (buffer_reserve(out, 9)) return false;
    out->size = (size_t)(int_write(out->data + out->size, value) - out->data);
    return true;
}

static bool reply_field(claiming *x, job_field f) {
    static const uint8_t null = TAG_NULL;
    const job_view *job = &x->s.job.view;
    if (!job_has(job, f)) return !buffer_append(x->out, &null, 1);
    const uint8_t *value = job->body + job->at[f], *end = value_skip(value, job->end);
    return x->o->for_message ? value_to_inline(value, end, x->s.q->c->names, x->out)
                             : !buffer_append(x->out, value, (size_t)(end - value));
}

static bool reply_job(claiming *x, int64_t fence) {
    const found_job *job = &x->s.job;
    const vel_record *r = &job->record;
    vel_buffer *out = x->out;
    uint64_t attempts = (uint64_t)job_int(&job->view, JOB_ATTEMPTS) + 1;
    out->size = x->size;
    if (!container_begin(out) || buffer_reserve(out, 1 + TEXT_HEAD_MAX + r->id_size)) return false;
    out->data[out->size++] = 7;
    out->size = (size_t)(text_write(out->data + out->size, r->id, r->id_size) - out->data);
    return reply_field(x, JOB_TOPIC) && reply_field(x, JOB_BODY) && reply_field(x, JOB_PRIORITY) &&
           reply_int(out, (int64_t)attempts) && reply_int(out, fence) &&
           reply_field(x, JOB_KEY) && container_end(true, x->size, out);
}

/* Make a list of the jobs, which begin HEAD_MAX bytes after `at`. Nothing can fail. */
static void reply_finish(claiming *x, size_t at, uint32_t count) {
    vel_buffer *out = x->out;
    size_t size = x->size - at - HEAD_MAX;
    out->size = at;
    (void)container_begin(out);
    uint8_t *p = varint_write(out->data + out->size, count + 3);
    p = int_write(int_write(int_write(p, x->claim.lease), x->time_limit), x->keep);
    memmove(p, out->data + at + HEAD_MAX, size);
    out->size = (size_t)(p + size - out->data);
    (void)container_end(true, at, out);
}

/* --- plans ------------------------------------------------------------------------------------ */

static size_t size_of_job(const queue_step *s) {
    const vel_record *r = &s->job.record;
    return r->id_size + size_for_limits(s->q->e, s->q->c, r->body, r->body_size);
}

/* Returns VEL_NOT_FOUND unless the ready job s->job may start. Any write may have made it ready. */
static vel_status check_turn(queue_step *s) {
    text_part key;
    if (!s->q->keys || !job_needs_turn(s->q, &s->job.view) ||
        !text_part_open(&key, job_value(&s->job.view, JOB_KEY)))
        return VEL_OK;
    vel_status status = queue_find_turn(s->q, key.key, &s->other);
    if (status) return status;
    if (queue_job_has_expired(s->q, &s->other))
        return queue_has_old_rules(s->q->e) ? VEL_NOT_FOUND : expiry_plan(s, &s->other);
    job_bytes next = found_id(&s->other);
    return bytes_order(next.at, next.size, s->id.at, s->id.size) ? VEL_NOT_FOUND : VEL_OK;
}

/* The id of the lease document of s->job. It is empty if the job needs none. A claim without a
 * worker, which only old Raft entries have, gets none. */
static job_bytes lease_id_for(claiming *x) {
    bool has_lease = x->job_size >= LARGE_JOB && x->claim.worker.size;
    return has_lease ? lease_id_of(x->s.id, x->claim.token, x->lease_id) : NO_PREFIX;
}

static vel_status hold_plan(claiming *x) {
    queue_step *s = &x->s;
    if (queue_job_has_expired(s->q, &s->job)) return expiry_plan(s, &s->job);
    s->id = found_id(&s->job);
    x->job_size = size_of_job(s);
    vel_status status = check_turn(s);
    if (s->expired) return status;
    if (status == VEL_NOT_FOUND) {
        job_block(&s->change, &s->job.view);
        return VEL_OK;
    }
    job_bytes lease_id = lease_id_for(x);
    if (lease_id.size && s->q->mode != MODE_BLOCKING) return VEL_BUSY;  /* it takes two steps */
    if (!status && lease_id.size) status = queue_read_id(s->q, lease_id, &s->other);
    if (status == VEL_NOT_FOUND) {  /* if the next step does not get the job, this one expires */
        lease_create(&s->change, s->id, &x->claim);
        s->id = lease_id;
        x->job_size = 0;  /* a lost race must not use up the search */
        return VEL_OK;
    }
    if (status) return status;
    /* The time limit begins with the lease document, so that the two can end together. */
    if (lease_id.size && !s->change.has_old_rules)
        s->change.now = job_int(&s->other.view, JOB_SEQUENCE);
    x->holds = true;
    if (reply_job(x, job_hold(&s->change, &s->job.view, &x->claim, lease_id))) return VEL_OK;
    return x->o->for_message ? VEL_MISMATCH : VEL_E_NOMEM;
}

/* More jobs are due than the upkeep may promote, so promote those that the claim would take. */
static vel_status own_topics_plan(claiming *x) {
    static const char *const states[] = {"delayed", "held"};
    vel_status status = VEL_NOT_FOUND;
    while (status == VEL_NOT_FOUND && x->next.states < 2)
        status = queue_find_due_in(x->s.q, states[x->next.states++], x->o->topics, &x->s.job);
    if (!status) status = promotion_plan(&x->s);
    if (x->s.expired) x->next.states--;  /* the state may have a live job, too */
    return status;
}

static vel_status begin(claiming *x) {
    vel_queue *q = x->s.q;
    const queue_rules *rules = &q->c->queue->rules;
    x->is_begun = true;
    x->time_limit = rules->time_limit;
    x->keep = rules->keep;
    x->free_removals = (int64_t)collection_count(q->c);
    if (!claim_complete(&x->claim, rules) && x->o->count)
        return vel_fail(q->error, VEL_E_INVALID, 0, NULL, 0,
                        "a worker of VelocityDB 0.2.0 cannot follow the keep or max_attempts that "
                        "is stored with this queue. Upgrade the worker");
    x->schedule_is_due = x->o->checks_schedules && !q->progress.cost &&
                         rules->schedule_due <= q->now;
    return x->schedule_is_due ? VEL_NOT_FOUND : VEL_OK;
}

static vel_status next_plan(claiming *x) {
    queue_step *s = &x->s;
    vel_status status;
    int keys = s->q->is_replica ? 0 : UPKEEP_NOTES | UPKEEP_SWEEP;  /* it has unblocked all */
    bool sweeps = !x->is_begun && ++s->q->c->queue->claims % CLAIMS_PER_SWEEP == 0;
    if (!x->is_begun && (status = begin(x))) return status;
    s->duties = UPKEEP_TIMERS | (sweeps ? keys : keys & UPKEEP_NOTES);
    status = x->next.cost < UPKEEP_STEPS ? upkeep_plan(s) : own_topics_plan(x);
    if (status == VEL_NOT_FOUND && x->o->count &&
        !(status = queue_find_ready(s->q, x->o->topics, &s->job)))
        return hold_plan(x);
    s->duties = keys;  /* a key may have a job */
    if (status == VEL_NOT_FOUND) status = upkeep_plan(s);
    if (!status && s->change.kind != CHANGE_DELETE && s->job.bytes.size)
        x->job_size = size_of_job(s);
    return status;
}

static vel_status claim_plan(queue_step *s) {
    claiming *x = (claiming *)s;
    queue_progress *next = &x->next;
    x->holds = false;
    x->job_size = 0;
    *next = s->q->progress;
    vel_status status = next_plan(x);
    next->clock = s->q->now;
    bool is_free = s->expired && x->free_removals > 0 && next->cost;  /* `begin` tests for 0 */
    if (!is_free) next->cost += 1 + (int64_t)(x->job_size / STEP_BYTES);
    if (x->holds) {
        next->jobs++;
        next->size += (int64_t)x->job_size;
        next->cost = UPKEEP_STEPS - 3;  /* leaves enough to unblock the next job of its key */
        next->states = 0;
    }
    queue_mark(s->q, next);
    return status;
}

static bool is_complete(const queue_progress *p, int64_t count) {
    return (p->jobs && p->jobs >= count) || (size_t)p->size > CLAIM_BYTES ||
           p->cost >= UPKEEP_STEPS + SEARCH_STEPS;
}

vel_status jobs_claim(vel_queue *q, const claim_options *options, vel_buffer *out) {
    claiming x;  /* too large to clear */
    size_t at = out->size;
    vel_status status = VEL_OK;
    uint32_t claimed = 0;
    /* A later step could not be repeated. */
    if (options->count > 1 && q->mode != MODE_BLOCKING) return VEL_BUSY;
    if (buffer_reserve(out, HEAD_MAX)) return VEL_E_NOMEM;
    step_open(&x.s, q, claim_plan);
    x.o = options;
    x.claim = options->claim;
    x.time_limit = x.keep = x.free_removals = 0;
    x.is_begun = x.schedule_is_due = false;
    x.out = out;
    x.size = at + HEAD_MAX;
    while (!is_complete(&q->progress, options->count)) {
        if ((q->is_replica && (status = replica_begin_step(q))) || (status = step_run(&x.s))) break;
        q->progress = x.next;
        if (x.s.expired) x.free_removals--;
        if (!x.holds) continue;
        if (x.s.job.was_cold && x.job_size < LARGE_JOB)
            read_ahead(q, options->topics, &x.s.job.view);
        x.size = out->size;
        x.s.is_optional = true;
        claimed++;
    }
    step_close(&x.s);
    out->size = at;
    if (x.schedule_is_due) return VEL_END;
    if (!status && !options->count && !options->checks_schedules && !q->is_replica) return VEL_END;
    /* The next claim reports an error. But a replica must stop if the others have continued. */
    if (status && status != VEL_NOT_FOUND && (!claimed || (q->is_replica && !is_rejection(status))))
        return status;
    if (status == VEL_E_UNIQUE) index_conflict_free(q->error->conflict);
    reply_finish(&x, at, claimed);
    if (claimed) upkeep_follow(q, 1);
    return VEL_OK;
}
