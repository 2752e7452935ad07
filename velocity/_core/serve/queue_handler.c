/* queue_handler.c: see queue_handler.h. */
#include "serve/queue_handler.h"

#include "db/calls.h"
#include "value/value_inline.h"
#include "value/value_write.h"

#define REPLY_SLACK 32u  /* bytes that cover a reply, except for its jobs */

static vel_status put(vel_queue *q, const queue_request *r, bool *inserted) {
    job_input one, *jobs = &one;
    message_list list = r->jobs;
    vel_status status = VEL_OK;
    if (list.left > 1 && !(jobs = malloc(list.left * sizeof *jobs))) return VEL_E_NOMEM;
    for (job_input *job = jobs; list.left && !status; job++)
        if (!queue_job_read(&list, job)) status = VEL_MISMATCH;
    if (!status) status = jobs_put(q, jobs, r->jobs.left, r->put, inserted);
    if (jobs != &one) free(jobs);
    return status;
}

static vel_status claim(vel_queue *q, const queue_request *r, vel_buffer *out, bool *applied) {
    uint8_t stack[1024];
    vel_buffer jobs;
    uint32_t count = 0;
    size_t at = out->size;
    buffer_borrow(&jobs, stack, sizeof stack);
    vel_status status = jobs_claim(q, &r->claim, &jobs, &count);
    *applied = count != 0;
    if (!status) status = buffer_reserve(out, REPLY_SLACK + jobs.size);
    if (!status) {
        (void)container_begin(out);  /* neither can fail: the space is reserved */
        uint8_t *p = varint_write(out->data + out->size, count);
        memcpy(p, jobs.data, jobs.size);
        out->size = (size_t)(p + jobs.size - out->data);
        (void)container_end(true, at, out);
    }
    buffer_free(&jobs);
    return status;
}

static vel_status answer(vel_queue *q, const queue_request *r, vel_buffer *out, bool *applied) {
    if (buffer_reserve(out, REPLY_SLACK)) return VEL_E_NOMEM;
    memcpy(out->data + out->size, RESULT_HEAD, RESULT_HEAD_SIZE);
    out->size += RESULT_HEAD_SIZE;
    if (r->verb == QUEUE_CLAIM) return claim(q, r, out, applied);
    if (r->verb == QUEUE_TIME) {
        out->size = (size_t)(int_write(out->data + out->size, engine_now(q->e)) - out->data);
        return VEL_OK;
    }
    vel_status status =
        r->verb == QUEUE_PUT     ? put(q, r, applied)
        : r->verb == QUEUE_RENEW ? jobs_renew(q, r->job, r->token, r->duration, applied)
                                 : jobs_change(q, r->job, r->token, r->put.delay, r->put.ttl,
                                               applied);
    out->data[out->size++] = *applied ? TAG_TRUE : TAG_FALSE;
    return status;
}

vel_status queue_execute(vel_queue *q, const queue_request *request, vel_buffer *out,
                         bool *applied) {
    static const uint8_t kinds[QUEUE_VERBS] = {
        [QUEUE_PUT] = CALL_PUT, [QUEUE_CLAIM] = CALL_FIND_AND_UPDATE, [QUEUE_CHANGE] = CALL_SWAP,
        [QUEUE_RENEW] = CALL_SWAP,
    };
    vel_calls *calls = queue_request_writes(request) ? atomic_get_acquire(&q->e->calls) : NULL;
    int64_t start = calls ? clock_monotonic_ns() : 0;
    size_t before = out->size;
    *applied = false;
    if (request->verb == QUEUE_WAIT) return VEL_END;
    if (q->mode != MODE_BLOCKING && request->size > NONBLOCK_BYTES) return VEL_BUSY;
    vel_status status = answer(q, request, out, applied);
    if (!status && calls) calls_add_detached(calls, kinds[request->verb], start);
    if (status) out->size = before;
    return !status || status == VEL_BUSY ? status : VEL_MISMATCH;
}

vel_status handle_queue(vel_handler *a, const vel_roles *roles, const queue_request *request,
                        call_mode mode, vel_buffer *out, handler_result *result, vel_error *error) {
    vel_queue q = {.e = a->engine, .mode = mode, .error = error};
    if (!a->transactions || a->read_only ||
        handler_enter(a, request->collection.number, mode, &q.c))
        return VEL_MISMATCH;
    q.name = handler_usable_name(q.c, request->collection);
    bool usable = q.name && roles_allow(roles, q.name, queue_request_writes(request));
    vel_status status = usable ? queue_execute(&q, request, out, &result->applied) : VEL_MISMATCH;
    handler_leave(a);
    result->seq = q.seq;
    return status;
}
