/* queue_handler.c: see queue_handler.h. */
#include "serve/handlers/queue_handler.h"

#include "db/calls.h"
#include "value/value_inline.h"
#include "value/value_write.h"

#define REPLY_SLACK 32u  /* bytes that cover a reply, except for its jobs */

/* A client sees the numbers of names, and in a new queue these come first in every release. */
static void add_first_names(vel_names *names) {
    static const job_field first[] = {JOB_STATE, JOB_DUE, JOB_SEQUENCE};
    uint32_t number;
    for (size_t i = 0; i < sizeof first / sizeof *first; i++) {
        const char *name = job_field_names[first[i]];
        (void)names_add(names, (const uint8_t *)name, strlen(name), &number);
    }
}

/* Read the jobs of an event, and convert their fields to bodies in *bodies. */
static vel_status read_targets(vel_queue *q, const queue_request *r, job_target *jobs,
                               vel_buffer *bodies) {
    job_target *job = jobs;
    if (!names_count(q->c->names)) add_first_names(q->c->names);
    for (message_list list = r->jobs; list.left; job++) {
        size_t at = bodies->size;
        job_bytes *given = &job->fields;
        if (!queue_job_read(r->event.kind, &list, job) ||
            (given->size &&
             !body_adopt_inline(given->at, given->at + given->size, q->c->names, bodies)))
            return VEL_MISMATCH;
        given->size = bodies->size - at;
    }
    for (const uint8_t *at = bodies->data; jobs < job; at += jobs++->fields.size)
        jobs->fields.at = at;
    return VEL_OK;
}

/* The result has a bool for each job, or one for all. Requires: the space is reserved. */
static void reply_applied(const queue_request *r, const job_target *jobs, vel_buffer *out) {
    size_t at = out->size;
    bool is_list = r->verb == QUEUE_APPLY;
    if (is_list) {
        (void)container_begin(out);
        out->size = (size_t)(varint_write(out->data + out->size, r->jobs.left) - out->data);
    }
    for (uint32_t i = 0; i < (is_list ? r->jobs.left : 1); i++)
        out->data[out->size++] = jobs[i].applied ? TAG_TRUE : TAG_FALSE;
    if (is_list) (void)container_end(true, at, out);
}

static vel_status apply(vel_queue *q, const queue_request *r, vel_buffer *out) {
    uint8_t stack[1024];
    vel_buffer bodies;
    job_target one, *jobs = &one;
    if (r->jobs.left > 1 && !(jobs = malloc(r->jobs.left * sizeof *jobs))) return VEL_E_NOMEM;
    buffer_borrow(&bodies, stack, sizeof stack);
    vel_status status = buffer_reserve(out, REPLY_SLACK + r->jobs.left);
    if (!status) status = read_targets(q, r, jobs, &bodies);
    if (!status) status = jobs_apply(q, &r->event, jobs, r->jobs.left);
    if (!status) reply_applied(r, jobs, out);
    buffer_free(&bodies);
    if (jobs != &one) free(jobs);
    return status;
}

static vel_status answer(vel_queue *q, const queue_request *r, vel_buffer *out) {
    if (buffer_reserve(out, REPLY_SLACK)) return VEL_E_NOMEM;
    memcpy(out->data + out->size, RESULT_HEAD, RESULT_HEAD_SIZE);
    out->size += RESULT_HEAD_SIZE;
    if (r->verb == QUEUE_TIME) {
        out->size = (size_t)(int_write(out->data + out->size, q->now) - out->data);
        return VEL_OK;
    }
    if (r->verb != QUEUE_TAKE) return apply(q, r, out);
    vel_status status = jobs_claim(q, &r->claim, out);
    if (status != VEL_END) return status;
    out->data[out->size++] = TAG_NULL;  /* the client enqueues a due schedule, or continues */
    return VEL_OK;
}

static vel_status execute(vel_queue *q, const queue_request *request, vel_buffer *out) {
    static const uint8_t kinds[QUEUE_VERBS] = {
        [QUEUE_PUT] = CALL_PUT, [QUEUE_TAKE] = CALL_FIND_AND_UPDATE, [QUEUE_APPLY] = CALL_SWAP,
    };
    vel_calls *calls = queue_request_writes(request) ? atomic_get_acquire(&q->e->calls) : NULL;
    int64_t start = calls ? clock_monotonic_ns() : 0;
    size_t before = out->size;
    if (request->verb == QUEUE_WAIT) return VEL_END;
    if (q->mode != MODE_BLOCKING && request->size > NONBLOCK_BYTES) return VEL_BUSY;
    vel_status status = answer(q, request, out);
    if (!status && calls) calls_add_detached(calls, kinds[request->verb], start);
    if (status) out->size = before;
    if (status == VEL_E_UNIQUE) index_conflict_free(q->error->conflict);
    return !status || status == VEL_BUSY ? status : VEL_MISMATCH;
}

vel_status handle_queue(vel_handler *a, const vel_roles *roles, const queue_request *request,
                        call_mode mode, vel_buffer *out, handler_result *result, vel_error *error) {
    vel_queue q = {.e = a->engine, .now = engine_now(a->engine), .mode = mode, .error = error};
    if (!a->transactions || a->read_only ||
        handler_enter(a, request->collection.number, mode, &q.c))
        return VEL_MISMATCH;
    q.name = handler_usable_name(q.c, request->collection);
    bool usable = q.name && roles_allow(roles, q.name, queue_request_writes(request));
    vel_status status = usable ? execute(&q, request, out) : VEL_MISMATCH;
    handler_leave(a);
    result->applied = !status && queue_request_writes(request);
    result->seq = q.seq;
    return status;
}
