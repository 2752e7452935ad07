/* states.c: see states.h. */
#include "queue/states.h"

#include "base/xxh3.h"
#include "value/value_inline.h"
#include "value/value_write.h"

#define SECOND ((int64_t)1000000000)
#define LEASE_DEFAULT (30 * SECOND)  /* these two as in py/config/values.py */
#define MAX_ATTEMPTS_DEFAULT 5
#define BACKOFF_MAX (3600 * SECOND)
#define LEASE_SLACK (3600 * SECOND)  /* by which a job's `due` exceeds that of its lease document */
#define LEASE_ENDED "the lease expired"
#define TIME_ENDED "the time limit was exceeded"

/* --- fields ----------------------------------------------------------------------------------- */

void change_open(job_change *x, queue_state *state, vel_names *names, int64_t now) {
    x->state = state;
    x->names = names;
    x->now = now;
    x->kind = CHANGE_NONE;
    x->stripped = NULL;
    x->is_tight = x->has_old_rules = x->keeps_expiry = x->failed = false;
    x->expiry = 0;
    x->base.size = 0;
    x->size = 1;
    x->fields[0] = 0;  /* the count */
}

static vel_status changed_fields(const job_change *x, vel_buffer *out) {
    return x->base.size ? body_merge(x->base.at, x->base.size, x->fields, x->size, out)
                        : buffer_append(out, x->fields, x->size);
}

/* Append a body with the fields that the caller of a put has given. */
static vel_status put_fields(const job_view *job, vel_buffer *out) {
    static const job_field kept[] = {JOB_TOPIC, JOB_PRIORITY, JOB_ATTEMPTS, JOB_BODY, JOB_KEY};
    vel_fields it;
    vel_field f;
    size_t count_at = out->size;
    vel_status status = buffer_append(out, "", 1);
    if (!status) status = fields_begin(&it, job->body, (size_t)(job->end - job->body));
    for (const uint8_t *at; !status && (at = it.at, !fields_next(&it, &f));)
        for (size_t i = 0; i < sizeof kept / sizeof *kept; i++) {
            if (!job_has(job, kept[i]) || job->body + job->at[kept[i]] != f.value) continue;
            out->data[count_at]++;
            status = buffer_append(out, at, (size_t)(f.next - at));
        }
    return status;
}

vel_status change_body(const job_change *x, vel_buffer *out) {
    if (x->failed) return VEL_E_NOMEM;
    if (!x->stripped) return changed_fields(x, out);
    vel_buffer both = {0};
    vel_status status = put_fields(x->stripped, &both);
    size_t at = both.size;
    if (!status) status = changed_fields(x, &both);
    if (!status) status = body_merge(both.data, at, both.data + at, both.size - at, out);
    buffer_free(&both);
    return status;
}

static VEL_ONE_COPY uint8_t *add_new_name(job_change *x, job_field f) {
    const char *name = job_field_names[f];
    uint32_t *number = &x->state->names.numbers[f];
    if (names_add(x->names, (const uint8_t *)name, strlen(name), number)) x->failed = true;
    uint8_t *p = varint_write(x->fields + x->size, *number);
    if (*number) return p;
    *p = (uint8_t)strlen(name);  /* the dictionary is full */
    return (uint8_t *)memcpy(p + 1, name, *p) + *p;
}

/* Begin a field, and return the address of its value. */
VEL_INLINE uint8_t *add_name(job_change *x, job_field f) {
    uint32_t number = x->state->names.numbers[f];
    if (!x->kind) x->kind = CHANGE_MERGE;
    x->fields[0]++;
    return vel_likely(number) ? varint_write(x->fields + x->size, number) : add_new_name(x, f);
}

static void set_int(job_change *x, job_field f, int64_t value) {
    x->size = (size_t)(int_write(add_name(x, f), value) - x->fields);
}

static void set_tag(job_change *x, job_field f, uint8_t tag) {
    uint8_t *p = add_name(x, f);
    *p = tag;
    x->size = (size_t)(p + 1 - x->fields);
}

static void set_text(job_change *x, job_field f, job_bytes text) {
    x->size = (size_t)(text_write(add_name(x, f), text.at, (uint32_t)text.size) - x->fields);
}

static void set_word(job_change *x, job_field f, const char *text) {
    set_text(x, f, (job_bytes){(const uint8_t *)text, strlen(text)});
}

static void unset(job_change *x, const job_view *job, job_field f) {
    if (job_has(job, f)) set_tag(x, f, TAG_NULL);
}

/* --- times ------------------------------------------------------------------------------------ */

static int64_t min_of(int64_t a, int64_t b) { return a < b ? a : b; }
static int64_t max_of(int64_t a, int64_t b) { return a > b ? a : b; }

/* A sum that stays below DUE_BLOCKED. Requires: `time` is not negative. */
static int64_t plus(int64_t time, int64_t duration) {
    return time + min_of(max_of(duration, 0), DUE_BLOCKED - 1 - time);
}

int64_t backoff_delay(int64_t first, int64_t attempts, uint64_t seed) {
    int64_t delay = max_of(first, 0);
    while (attempts-- > 1 && delay && delay < BACKOFF_MAX) delay = min_of(2 * delay, BACKOFF_MAX);
    return plus(delay, (int64_t)(xxh3_avalanche(seed) % (uint64_t)(delay / 4 + 1)));
}

static int64_t position_of(const job_view *job) {
    return job_int_or(job, JOB_POSITION, job_int(job, JOB_SEQUENCE));
}

/* --- jobs that wait --------------------------------------------------------------------------- */

static void wait_until(job_change *x, int64_t due) {
    set_word(x, JOB_STATE, due > x->now ? "delayed" : "ready");
    set_int(x, JOB_DUE, due);
}

static void wait_for_key(job_change *x, int64_t due) {
    wait_until(x, DUE_BLOCKED);
    set_int(x, JOB_POSITION, due);
}

/* The job has been ready before, even if the clock has stepped back since. */
static void return_to_position(job_change *x, const job_view *job) {
    wait_until(x, min_of(position_of(job), x->now));
}

/* A job of a key keeps its place in that key. */
static void go_last(job_change *x, const job_view *job, int64_t delay) {
    wait_until(x, plus(x->now, delay));
    if (!job_has(job, JOB_KEY) && !x->stripped) set_int(x, JOB_SEQUENCE, x->now);
}

void job_create(job_change *x, const job_event *put, job_bytes fields, size_t offset,
                bool blocked) {
    x->kind = CHANGE_PUT;
    x->base = fields;
    x->expiry = put->ttl ? plus(x->now, put->ttl) : 0;
    (blocked ? wait_for_key : wait_until)(x, max_of(plus(x->now, put->duration), plus(0, put->at)));
    set_int(x, JOB_SEQUENCE, x->now + (int64_t)offset);
}

vel_status job_defer(job_change *x, vel_buffer *scratch) {
    job_change next = *x;
    change_open(x, x->state, x->names, x->now);
    size_t at = (size_t)(add_name(x, JOB_NEXT) - x->fields);
    scratch->size = 0;
    if (x->failed || buffer_append(scratch, x->fields, at) || !container_begin(scratch))
        return VEL_E_NOMEM;
    vel_status status = change_body(&next, scratch);
    if (status) return status;
    (void)container_end(false, at, scratch);  /* a body is never too large for that */
    change_open(x, x->state, x->names, x->now);
    x->base = (job_bytes){scratch->data, scratch->size};
    set_int(x, JOB_NEXT_EXPIRY, next.expiry);
    return VEL_OK;
}

void job_block(job_change *x, const job_view *job) {
    wait_for_key(x, job_int(job, JOB_DUE));
    x->keeps_expiry = true;
}

void job_unblock(job_change *x, const job_view *job) {
    wait_until(x, plus(0, position_of(job)));
    x->keeps_expiry = true;
}

/* --- claims and leases ------------------------------------------------------------------------ */

bool claim_complete(job_claim *claim, const queue_rules *rules) {
    int64_t own = claim->max_attempts, stored = rules->max_attempts;
    if (claim->lease < 0) claim->lease = rules->lease > 0 ? rules->lease : LEASE_DEFAULT;
    if (own < 0) claim->max_attempts = stored == UNSET ? MAX_ATTEMPTS_DEFAULT : stored;
    if (claim->worker.size) return true;
    /* Such a client discards results, and makes a job dead after its own number of attempts. */
    if (stored != UNSET) claim->max_attempts = stored;
    return !rules->keep && (stored == UNSET || !own || (stored && stored <= own));
}

static int64_t first_lease_end(const job_change *x, const job_claim *claim) {
    int64_t limit = x->state->rules.time_limit;
    return plus(x->now, limit ? min_of(limit, claim->lease) : claim->lease);
}

void lease_set(job_change *x, int64_t end, bool slack) {
    set_int(x, JOB_DUE, plus(end, slack ? LEASE_SLACK : 0));
}

void job_set_deadline(job_change *x, int64_t limit) {
    set_int(x, JOB_DEADLINE, plus(x->now, limit));
}

void lease_create(job_change *x, job_bytes job_id, const job_claim *claim) {
    x->kind = CHANGE_PUT;
    set_word(x, JOB_STATE, "lease");
    lease_set(x, first_lease_end(x, claim), false);
    set_int(x, JOB_SEQUENCE, x->now);  /* for an index without ties */
    set_text(x, LEASE_JOB, job_id);
    set_int(x, JOB_TOKEN, claim->token);
}

int64_t job_hold(job_change *x, const job_view *job, const job_claim *claim, job_bytes lease_id) {
    int64_t claims = plus(job_int(job, JOB_CLAIMS), 1), limit = x->state->rules.time_limit;
    int64_t claimed = max_of(job_int(job, JOB_CLAIMED), x->now);
    set_int(x, JOB_ATTEMPTS, plus(job_int(job, JOB_ATTEMPTS), 1));
    set_word(x, JOB_STATE, "held");
    lease_set(x, first_lease_end(x, claim), lease_id.size);
    if (position_of(job) != job_int(job, JOB_DUE)) set_int(x, JOB_POSITION, job_int(job, JOB_DUE));
    set_int(x, JOB_MAX_ATTEMPTS, claim->max_attempts);
    set_int(x, JOB_TOKEN, claim->token);
    set_int(x, JOB_CLAIMS, claims);
    set_int(x, JOB_CLAIMED, claimed);
    if (claim->worker.size) set_text(x, JOB_WORKER, claim->worker);
    else unset(x, job, JOB_WORKER);
    if (lease_id.size) set_text(x, JOB_LEASE_ID, lease_id);
    else unset(x, job, JOB_LEASE_ID);
    if (limit) job_set_deadline(x, limit);
    else unset(x, job, JOB_DEADLINE);
    return plus(claimed, claims);
}

int64_t lease_prolonged(const job_view *job, const job_event *event, int64_t end, int64_t now) {
    int64_t wanted = max_of(plus(now, event->duration), event->kind == EVENT_RENEW ? end : 0);
    return min_of(wanted, job_int_or(job, JOB_DEADLINE, INT64_MAX));
}

/* --- the end of an attempt -------------------------------------------------------------------- */

static void finish(job_change *x, const char *state, int64_t at, int64_t keep) {
    if (keep <= 0) {
        x->kind = CHANGE_DELETE;
        return;
    }
    set_word(x, JOB_STATE, state);
    set_int(x, JOB_DUE, at);
    x->expiry = keep == KEEP_FOREVER ? 0 : plus(at, keep);
}

static bool is_exhausted(const job_view *job) {
    int64_t most = job_int(job, JOB_MAX_ATTEMPTS);
    return most && job_int(job, JOB_ATTEMPTS) >= most;
}

/* Apply a replacement or a cancellation that arrived during the attempt, if there is one. */
static bool supersede(job_change *x, const job_view *job, bool is_done) {
    value_parts next = job_value(job, JOB_NEXT);
    if (next.kind == KIND_OBJECT) {
        x->kind = CHANGE_PUT;
        x->base = (job_bytes){next.data, next.size};
        x->expiry = job_int(job, JOB_NEXT_EXPIRY);
    } else if (job_has(job, JOB_CANCELLED) && !is_done) {
        x->kind = CHANGE_DELETE;
    }
    return x->kind != CHANGE_NONE;
}

/* Give back the memory that the first claim has taken, if it is needed for other claims. */
static void strip_if_tight(job_change *x, const job_view *job) {
    if (!x->is_tight || job_int(job, JOB_CLAIMS) > 1) return;
    x->kind = CHANGE_PUT;
    x->stripped = job;
    /* Its offset in its batch is shorter, which pays for the longer header of a changed record. */
    set_int(x, JOB_SEQUENCE, max_of(job_int(job, JOB_SEQUENCE) - position_of(job), 0));
}

static int64_t backoff_of(const job_view *job, int64_t first) {
    return backoff_delay(first, job_int(job, JOB_ATTEMPTS),
                         (uint64_t)(job_int(job, JOB_TOKEN) ^ job_int(job, JOB_SEQUENCE)));
}

void job_promote(job_change *x, const job_view *job, int64_t due) {
    if (!job_state_is(job, "held")) {
        set_word(x, JOB_STATE, "ready");
        x->keeps_expiry = true;
        return;
    }
    if (supersede(x, job, false)) return;
    int64_t deadline = job_int_or(job, JOB_DEADLINE, INT64_MAX), backoff = x->state->rules.backoff;
    bool is_late = due >= deadline;
    bool backs_off = is_late && backoff != UNSET && !x->has_old_rules;
    strip_if_tight(x, job);
    if (!x->is_tight) {
        set_word(x, JOB_ERROR, is_late ? TIME_ENDED : LEASE_ENDED);
        unset(x, job, JOB_TRACEBACK);
    }
    if (is_exhausted(job)) finish(x, "dead", due, x->state->rules.keep_dead);
    else if (backs_off) wait_until(x, plus(deadline, backoff_of(job, backoff)));
    else return_to_position(x, job);
}

void job_reject_turn(job_change *x) {
    set_word(x, JOB_ERROR, "as a ready job, it violates an index or the schema of the queue");
    finish(x, "dead", x->now, KEEP_FOREVER);
}

void job_reject_next(job_change *x, int64_t due) {
    set_word(x, JOB_ERROR, "its replacement violates an index or the schema of the queue");
    finish(x, "dead", due, x->state->rules.keep_dead);
}

static int64_t retry_delay(const job_change *x, const job_view *job, const job_event *retry) {
    int64_t stored = x->state->rules.backoff;
    if (retry->duration >= 0) return retry->duration;
    return backoff_of(job, stored == UNSET ? retry->backoff : stored);
}

static bool has_lease_error(const job_view *job) {
    value_parts error = job_value(job, JOB_ERROR);
    return text_is(error, LEASE_ENDED, strlen(LEASE_ENDED)) ||
           text_is(error, TIME_ENDED, strlen(TIME_ENDED));
}

/* The error of an earlier attempt stays, so job_unclaim must be told that it is not this one's. */
static void uncount(job_change *x, const job_view *job) {
    set_int(x, JOB_ATTEMPTS, job_int(job, JOB_ATTEMPTS) - 1);
    if (has_lease_error(job) && !x->is_tight && !x->has_old_rules)
        set_int(x, JOB_RELEASED, job_int(job, JOB_TOKEN));
}

void job_settle(job_change *x, const job_view *job, const job_event *event, job_bytes fields) {
    int64_t uncounted = job_int(job, JOB_CLAIMS) - job_int(job, JOB_ATTEMPTS);
    if (event->kind == EVENT_RETURN && event->duration && uncounted >= event->duration) {
        job_promote(x, job, x->now);
        return;
    }
    if (supersede(x, job, event->kind == EVENT_DONE)) return;
    strip_if_tight(x, job);
    if (event->kind == EVENT_DONE || !x->is_tight) x->base = fields;
    if (event->kind == EVENT_DONE) {
        finish(x, "done", x->now, event->duration);
    } else if (event->kind == EVENT_RELEASE || event->kind == EVENT_RETURN) {
        uncount(x, job);
        if (event->kind == EVENT_RETURN) return_to_position(x, job);
        else go_last(x, job, x->has_old_rules ? 0 : event->duration);
    } else if (event->kind == EVENT_FAIL || is_exhausted(job)) {
        finish(x, "dead", x->now, x->state->rules.keep_dead);
    } else {
        go_last(x, job, retry_delay(x, job, event));
    }
}

void job_unclaim(job_change *x, const job_view *job) {
    bool is_released = job_int_or(job, JOB_RELEASED, UNSET) == job_int(job, JOB_TOKEN);
    bool is_promoted = has_lease_error(job) && (x->has_old_rules || !is_released);
    bool waits = job_state_is(job, "ready") || (job_state_is(job, "delayed") && !x->has_old_rules);
    int64_t attempts = job_int(job, JOB_ATTEMPTS);
    /* A dead job has given up its key, and only one without attempts waits for it again. */
    bool revives = job_state_is(job, "dead") && (attempts == 1 || !job_has(job, JOB_KEY));
    if (job_state_is(job, "held")) {
        job_settle(x, job, &(job_event){.kind = EVENT_RETURN}, (job_bytes){0});
    } else if (is_promoted && attempts && (revives || waits)) {
        set_int(x, JOB_ATTEMPTS, attempts - 1);
        unset(x, job, JOB_ERROR);
        if (job_int(job, JOB_DUE) != DUE_BLOCKED || x->has_old_rules) return_to_position(x, job);
        else wait_for_key(x, min_of(position_of(job), x->now));
    }
}

job_event event_of_change(job_event change, const job_view *fields) {
    if (!fields) return (job_event){.kind = EVENT_DONE};
    if (job_state_is(fields, "done"))
        return (job_event){.kind = EVENT_DONE, .duration = change.ttl ? change.ttl : KEEP_FOREVER};
    if (job_state_is(fields, "dead")) return (job_event){.kind = EVENT_FAIL};
    if (job_has(fields, JOB_ATTEMPTS)) return (job_event){.kind = EVENT_RELEASE};
    if (!job_has(fields, JOB_STATE))
        return (job_event){.kind = EVENT_EXTEND, .duration = change.duration};
    return (job_event){.kind = EVENT_RETRY, .duration = change.duration ? change.duration : UNSET};
}

/* --- operators -------------------------------------------------------------------------------- */

void job_control(job_change *x, const job_view *job, job_event_kind kind) {
    bool is_dead = job_state_is(job, "dead");
    if (kind == EVENT_REVIVE) {
        if (!is_dead) return;
        (job_has(job, JOB_KEY) ? wait_for_key : wait_until)(x, x->now);
        set_int(x, JOB_SEQUENCE, x->now);
        set_int(x, JOB_ATTEMPTS, 0);
        /* The fence stays, and the earlier attempts do not look like uncounted claims. */
        if (!job_has(job, JOB_CLAIMS)) return;
        set_int(x, JOB_CLAIMED, plus(job_int(job, JOB_CLAIMED), job_int(job, JOB_CLAIMS)));
        set_int(x, JOB_CLAIMS, 0);
    } else if (is_dead || job_state_is(job, "ready") || job_state_is(job, "delayed")) {
        x->kind = CHANGE_DELETE;
    } else if (kind == EVENT_CANCEL_RUNNING && job_state_is(job, "held")) {
        set_tag(x, JOB_CANCELLED, TAG_TRUE);
        unset(x, job, JOB_NEXT);
    }
}
