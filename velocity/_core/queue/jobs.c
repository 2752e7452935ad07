/* jobs.c: see jobs.h. Each write of an existing job is one engine_apply_chosen, whose callback
 * finds the job and builds the changes under commit_lock. */
#include "queue/jobs.h"

#include "value/value_inline.h"
#include "value/value_write.h"
#include "write/apply.h"

#define JOB_SIZE_MAX (15 << 20)         /* bytes, as in store.py */
#define CLAIM_BYTES ((size_t)16 << 20)  /* a claim ends once its jobs exceed this size */
#define SHORT_WRITES 16u                /* writes of a call that must not block */

/* --- bodies ----------------------------------------------------------------------------------- */

/* A body of a few ints and short strings. */
typedef struct {
    vel_names *names;
    size_t size;
    bool failed;  /* a name has no number */
    uint8_t bytes[192];
} own_fields;

static void fields_open(own_fields *f, vel_names *names) {
    f->names = names;
    f->size = 1;
    f->failed = false;
    f->bytes[0] = 0;  /* the count */
}

static uint8_t *add_name(own_fields *f, const char *name) {
    uint32_t number = 0;
    if (names_add(f->names, (const uint8_t *)name, strlen(name), &number) || !number)
        f->failed = true;
    f->bytes[0]++;
    return varint_write(f->bytes + f->size, number);
}

static void add_int(own_fields *f, const char *name, int64_t value) {
    f->size = (size_t)(int_write(add_name(f, name), value) - f->bytes);
}

static void add_text(own_fields *f, const char *name, const char *text) {
    uint8_t *p = add_name(f, name);
    *p++ = (uint8_t)(TAG_SHORT + strlen(text));
    memcpy(p, text, strlen(text));
    f->size = (size_t)(p + strlen(text) - f->bytes);
}

/* Append a body with the input's fields and `own`. */
static vel_status merge_input(const job_input *job, const own_fields *own, vel_buffer *out) {
    uint8_t stack[1024];
    vel_buffer given;
    buffer_borrow(&given, stack, sizeof stack);
    vel_status status =
        !own->failed && body_adopt_inline(job->fields, job->fields_end, own->names, &given)
            ? body_merge(given.data, given.size, own->bytes, own->size, out)
            : VEL_MISMATCH;
    buffer_free(&given);
    return status;
}

static vel_status finish_write(vel_queue *q, vel_status status, const vel_outcome *outcome) {
    if (status == VEL_E_UNIQUE) index_conflict_free(q->error->conflict);
    if (!status) q->seq = outcome->seq;
    return status;
}

/* --- put -------------------------------------------------------------------------------------- */

static vel_status build_puts(vel_queue *q, const job_input *jobs, uint32_t count, put_options o,
                             int64_t now, vel_write *writes, vel_buffer *bodies) {
    int64_t due = now + o.delay > o.at ? now + o.delay : o.at;
    own_fields own;
    for (uint32_t i = 0; i < count; i++) {
        const job_input *job = &jobs[i];
        uint64_t hash = engine_hash(q->e, job->id, job->id_size);
        size_t at = bodies->size;
        if (job->fields_end - job->fields > JOB_SIZE_MAX) return VEL_MISMATCH;
        fields_open(&own, q->c->names);
        add_text(&own, "state", due > now ? "delayed" : "ready");
        add_int(&own, "due", due);
        add_int(&own, "sequence", now + i);
        vel_status status = merge_input(job, &own, bodies);
        if (status) return status;
        write_begin(&writes[i], q->c, q->name, hash, job->id, job->id_size, WRITE_PUT,
                    REQUIRE_ABSENT);
        writes[i].body_size = (uint32_t)(bodies->size - at);
        writes[i].expiry = o.ttl ? now + o.ttl : 0;
    }
    const uint8_t *body = bodies->data;  /* it has stopped moving */
    for (uint32_t i = 0; i < count; body += writes[i++].body_size) writes[i].body = body;
    return VEL_OK;
}

vel_status jobs_put(vel_queue *q, const job_input *jobs, uint32_t count, put_options options,
                    bool *inserted) {
    uint8_t stack[1024];
    vel_buffer bodies;
    vel_write few[SHORT_WRITES], *writes = few;
    vel_outcome outcome = {0};
    int64_t now = clock_wall_ns();
    if (count > SHORT_WRITES && q->mode != MODE_BLOCKING) return VEL_BUSY;
    if (count > SHORT_WRITES && !(writes = malloc(count * sizeof *writes))) return VEL_E_NOMEM;
    buffer_borrow(&bodies, stack, sizeof stack);
    vel_status status = build_puts(q, jobs, count, options, now, writes, &bodies);
    if (!status)
        status = finish_write(
            q, engine_apply(q->e, writes, count, now, apply_flags(q->mode), &outcome, q->error),
            &outcome);
    *inserted = !status;
    buffer_free(&bodies);
    if (writes != few) free(writes);
    return status == VEL_MISMATCH && outcome.unmet == UNMET_PRESENT ? VEL_OK : status;
}

/* --- writes of existing jobs ------------------------------------------------------------------ */

/* The state that a vel_choose shares with its caller. It may run more than once. */
typedef struct {
    vel_queue *q;
    int64_t now;
    own_fields own;
    found_job job;
} step;

static vel_status run_step(step *s, vel_choose choose, void *context) {
    vel_queue *q = s->q;
    vel_outcome outcome = {0};
    vel_write w;
    write_begin(&w, q->c, q->name, 0, NULL, 0, WRITE_MERGE, REQUIRE_PRESENT);
    s->now = clock_wall_ns();
    /* Python waits for space on a full disk. */
    int flags = apply_flags(q->mode) | APPLY_NO_WAIT | APPLY_HEADROOM;
    return finish_write(
        q, engine_apply_chosen(q->e, &w, choose, context, s->now, flags, &outcome, q->error),
        &outcome);
}

/* Make *w merge s->own into s->job. */
static vel_status write_found(step *s, vel_write *w) {
    const vel_record *r = &s->job.record;
    write_begin(w, s->q->c, s->q->name, engine_hash(s->q->e, r->id, r->id_size), r->id, r->id_size,
                WRITE_MERGE, REQUIRE_PRESENT);
    w->body = s->own.bytes;
    w->body_size = (uint32_t)s->own.size;
    return s->own.failed ? VEL_MISMATCH : VEL_OK;
}

/* --- claim ------------------------------------------------------------------------------------ */

typedef struct {
    step s;
    const claim_options *o;
    int64_t left;     /* jobs to claim */
    bool promotes;    /* this step makes a due job ready or dead */
    vel_buffer *out;
    size_t size;      /* of *out before this step */
} claiming;

static vel_status promote(step *s, vel_write *w) {
    job_body job = s->job.body;
    int64_t most = job_int(job, "max_attempts");
    bool held = job_state_is(job, "held");
    add_text(&s->own, "state", held && most && job_int(job, "attempts") >= most ? "dead" : "ready");
    if (held) add_text(&s->own, "error", "the lease expired");
    vel_status status = write_found(s, w);
    w->flags = WRITE_KEEP_EXPIRY;
    return status;
}

static bool reply_int(vel_buffer *out, int64_t value) {
    if (buffer_reserve(out, 9)) return false;
    out->size = (size_t)(int_write(out->data + out->size, value) - out->data);
    return true;
}

static bool reply_field(vel_buffer *out, job_body job, const char *name) {
    const uint8_t *end, *value = job_value(job, name, &end);
    return value && value_to_inline(value, end, job.names, out);
}

/* Append [id, topic, body, priority, attempts, fence]. */
static bool reply_job(vel_buffer *out, const found_job *job, int64_t attempts, int64_t fence) {
    const vel_record *r = &job->record;
    size_t at = out->size;
    if (!container_begin(out) || buffer_reserve(out, 1 + TEXT_HEAD_MAX + r->id_size)) return false;
    out->data[out->size++] = 6;
    out->size = (size_t)(text_write(out->data + out->size, r->id, r->id_size) - out->data);
    return reply_field(out, job->body, "topic") && reply_field(out, job->body, "body") &&
           reply_field(out, job->body, "priority") && reply_int(out, attempts) &&
           reply_int(out, fence) && container_end(true, at, out);
}

static vel_status hold(claiming *x, vel_write *w) {
    step *s = &x->s;
    int64_t attempts, claims, fence, claimed = job_int(s->job.body, "claimed");
    if (claimed < s->now) claimed = s->now;
    if (__builtin_add_overflow(job_int(s->job.body, "attempts"), 1, &attempts) ||
        __builtin_add_overflow(job_int(s->job.body, "claims"), 1, &claims) ||
        __builtin_add_overflow(claimed, claims, &fence))
        return VEL_MISMATCH;
    add_text(&s->own, "state", "held");
    add_int(&s->own, "due", s->now + x->o->lease);
    add_int(&s->own, "attempts", attempts);
    add_int(&s->own, "max_attempts", x->o->max_attempts);
    add_int(&s->own, "token", x->o->token);
    add_int(&s->own, "claims", claims);
    add_int(&s->own, "claimed", claimed);
    return reply_job(x->out, &s->job, attempts, fence) ? write_found(s, w) : VEL_MISMATCH;
}

static vel_status choose_claim(void *context, vel_write *w, vel_error *error) {
    claiming *x = context;
    step *s = &x->s;
    x->out->size = x->size;
    vel_status status = queue_find_indexes(s->q);
    if (status) return status;
    fields_open(&s->own, s->q->c->names);
    status = queue_find_due(s->q, s->now, &s->job);
    if ((x->promotes = !status)) return promote(s, w);
    if (status != VEL_NOT_FOUND || !x->left) return status;
    status = queue_find_ready(s->q, x->o->topics, &s->job);
    return status ? status : hold(x, w);
}

vel_status jobs_claim(vel_queue *q, const claim_options *options, vel_buffer *out,
                      uint32_t *claimed) {
    claiming x;  /* too large to clear */
    vel_status status = VEL_OK;
    bool blocks = q->mode == MODE_BLOCKING;
    if (options->count > 1 && !blocks) return VEL_BUSY;  /* a later step could not be repeated */
    x.s.q = q;
    x.o = options;
    x.left = options->count;
    x.out = out;
    x.size = out->size;
    found_open(&x.s.job);
    *claimed = 0;
    for (uint64_t steps = 0; !status && x.size <= CLAIM_BYTES; steps++) {
        status = blocks || steps < SHORT_WRITES ? run_step(&x.s, choose_claim, &x) : VEL_BUSY;
        if (status || x.promotes) continue;
        x.size = out->size;
        ++*claimed;
        if (!--x.left) break;
    }
    out->size = x.size;
    found_close(&x.s.job);
    return *claimed || status == VEL_NOT_FOUND ? VEL_OK : status;
}

/* --- held jobs -------------------------------------------------------------------------------- */

typedef struct {
    step s;
    job_input job;
    int64_t token, delay, ttl;
    vel_buffer changes;
} changing;

static vel_status find_held(changing *x) {
    step *s = &x->s;
    if (collection_dropped(s->q->c)) return VEL_MISMATCH;
    fields_open(&s->own, s->q->c->names);
    vel_status status = queue_find_id(s->q, x->job.id, x->job.id_size, &s->job);
    if (status) return status;
    job_body job = s->job.body;
    return job_state_is(job, "held") && job_int(job, "token") == x->token &&
                   job_int(job, "due") > s->now
               ? VEL_OK
               : VEL_NOT_FOUND;
}

static vel_status choose_change(void *context, vel_write *w, vel_error *error) {
    changing *x = context;
    step *s = &x->s;
    vel_status status = find_held(x);
    if (!status) status = write_found(s, w);
    if (status) return status;
    if (!x->job.fields) {
        write_begin(w, w->collection, w->name, w->hash, w->id, w->id_size, WRITE_DELETE,
                    REQUIRE_PRESENT);
        return VEL_OK;
    }
    add_int(&s->own, "due", s->now + x->delay);
    add_int(&s->own, "sequence", s->now);
    x->changes.size = 0;
    status = merge_input(&x->job, &s->own, &x->changes);
    w->body = x->changes.data;
    w->body_size = (uint32_t)x->changes.size;
    w->expiry = x->ttl ? s->now + x->ttl : 0;
    return status;
}

static vel_status choose_renewal(void *context, vel_write *w, vel_error *error) {
    changing *x = context;
    step *s = &x->s;
    vel_status status = find_held(x);
    if (status) return status;
    int64_t due = job_int(s->job.body, "due");
    add_int(&s->own, "due", due > s->now + x->delay ? due : s->now + x->delay);
    return write_found(s, w);
}

static vel_status change_held(vel_queue *q, vel_choose choose, job_input job, int64_t token,
                              int64_t delay, int64_t ttl, bool *held) {
    uint8_t stack[512];
    changing x;  /* too large to clear */
    x.s.q = q;
    x.job = job;
    x.token = token;
    x.delay = delay;
    x.ttl = ttl;
    found_open(&x.s.job);
    buffer_borrow(&x.changes, stack, sizeof stack);
    vel_status status = run_step(&x.s, choose, &x);
    buffer_free(&x.changes);
    found_close(&x.s.job);
    *held = !status;
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

vel_status jobs_change(vel_queue *q, job_input job, int64_t token, int64_t delay, int64_t ttl,
                       bool *held) {
    return change_held(q, choose_change, job, token, delay, ttl, held);
}

vel_status jobs_renew(vel_queue *q, job_input job, int64_t token, int64_t lease, bool *held) {
    return change_held(q, choose_renewal, job, token, lease, 0, held);
}
