/* transaction.c: see transaction.h. */
#include "serve/handlers/transaction.h"

#include "db/calls.h"
#include "db/rules.h"
#include "queue/events.h"
#include "value/value_inline.h"
#include "value/value_write.h"

#define STACK_WRITES 32u
#define STACK_BYTES 4096u
#define INT_SIZE_MAX 9u     /* bytes of an encoded int */
#define REPLY_SLACK 64u     /* bytes that cover a reply, except for its list of results */
#define DECLINED VEL_MISMATCH

typedef struct {
    vel_handler *a;
    const vel_roles *roles;
    call_mode mode;
    vel_collection *collection;  /* of the current operation */
    const char *name;            /* of that collection */
    uint32_t entered;            /* calls of handler_enter to undo */
    vel_buffer bodies;
    vel_buffer *out;
    vel_error *error;
} request_state;

static vel_status enter_collection(request_state *q, const transaction_operation *op, bool writes) {
    if (!q->collection || !handler_has_number(q->collection, op->collection.number)) {
        if (handler_enter(q->a, op->collection.number, q->mode, &q->collection)) return DECLINED;
        q->entered++;
    }
    q->name = handler_usable_name(q->collection, op->collection);
    bool allowed = q->name && roles_allow(q->roles, q->name, writes);
    return allowed ? VEL_OK : DECLINED;
}

/* Append the body of a put to q->bodies, and replace w->body_size with its size. */
static vel_status convert_body(request_state *q, vel_write *w) {
    size_t at = q->bodies.size;
    if (!body_adopt_inline(w->body, w->body + w->body_size, q->collection->names, &q->bodies))
        return DECLINED;
    w->body_size = (uint32_t)(q->bodies.size - at);
    return VEL_OK;
}

/* --- replies. Each function requires that the space has been reserved. ------------------------ */

static void put_bytes(vel_buffer *out, const char *bytes, size_t size) {
    memcpy(out->data + out->size, bytes, size);
    out->size += size;
}

static void put_varint(vel_buffer *out, uint32_t v) {
    out->size = (size_t)(varint_write(out->data + out->size, v) - out->data);
}

static void put_int(vel_buffer *out, int64_t v) {
    out->size = (size_t)(int_write(out->data + out->size, v) - out->data);
}

static void put_name(vel_buffer *out, const char *name) {
    put_varint(out, 0);
    put_varint(out, (uint32_t)strlen(name));
    put_bytes(out, name, strlen(name));
}

static void put_results(vel_buffer *out, const vel_write *writes, uint32_t count) {
    size_t at = out->size;
    (void)container_begin(out);
    put_varint(out, count);
    for (const vel_write *w = writes; w < writes + count; w++)
        put_int(out, w->kind == WRITE_DELETE ? w->existed
                     : w->kind == WRITE_PUT  ? (int64_t)w->version
                                             : 0);
    (void)container_end(true, at, out);
}

static void put_unmet(vel_buffer *out, const vel_outcome *outcome) {
    size_t at = out->size;
    (void)container_begin(out);
    put_varint(out, 2);
    put_name(out, "failed");
    put_int(out, (int64_t)outcome->failed);
    put_name(out, "unmet");
    put_int(out, outcome->unmet);
    (void)container_end(false, at, out);
}

/* --- calls ------------------------------------------------------------------------------------ */

static vel_status validate(request_state *q, vel_write *w) {
    vel_buffer converted = {0};
    int fit = w->flags & WRITE_NO_DEFAULTS ? SCHEMA_FULL : SCHEMA_FILL;
    vel_status status = convert_body(q, w);
    if (status) return status;
    status = rules_validate(q->a->engine, q->collection, q->bodies.data, q->bodies.size, fit,
                            q->mode, &converted, q->error);
    if (status == VEL_BUSY) return status;
    const vel_buffer *stored = status == VEL_MISMATCH ? &converted : &q->bodies;
    bool valid = status >= 0 &&
                 body_to_inline(stored->data, stored->size, q->collection->names, q->out);
    buffer_free(&converted);
    return valid ? VEL_OK : DECLINED;
}

static vel_status read_writes(request_state *q, message_list operations, vel_write *writes,
                              int64_t now) {
    vel_engine *e = q->a->engine;
    vel_write *w = writes;
    for (transaction_operation op; operations.left; w++) {
        if (!transaction_operation_read(&operations, &op)) return DECLINED;
        bool modifies = op.write.kind != WRITE_CHECK && op.write.kind != WRITE_UNCHANGED;
        if (enter_collection(q, &op, modifies)) return DECLINED;
        *w = op.write;
        w->collection = q->collection;
        w->name = q->name;
        if (w->kind == WRITE_UNCHANGED) continue;
        w->hash = engine_hash(e, w->id, w->id_size);
        if (w->expiry) w->expiry += now;
        if (w->body && convert_body(q, w)) return DECLINED;
    }
    const uint8_t *body = q->bodies.data;  /* it has stopped moving */
    for (; writes < w; body += writes++->body_size)
        if (writes->body) writes->body = body;
    return VEL_OK;
}

static vel_status apply(request_state *q, message_list operations, vel_write *writes,
                        handler_result *result) {
    vel_engine *e = q->a->engine;
    vel_calls *calls = atomic_get_acquire(&e->calls);
    vel_outcome outcome = {0};
    int64_t start = calls ? clock_monotonic_ns() : 0, now = clock_wall_ns();
    vel_status status = read_writes(q, operations, writes, now);
    /* Nothing may fail once the batch has been applied. */
    if (!status)
        status = buffer_reserve(q->out, REPLY_SLACK + INT_SIZE_MAX * (size_t)operations.left);
    if (status) return status;
    status =
        jobs_commit(e, writes, operations.left, now, apply_flags(q->mode), &outcome, q->error);
    if (status == VEL_OK) put_results(q->out, writes, operations.left);
    else if (status == VEL_MISMATCH) put_unmet(q->out, &outcome);
    else return status == VEL_E_INVALID ? DECLINED : status;
    result->seq = outcome.seq;
    if (calls) calls_add_detached(calls, CALL_BATCH, start);
    return VEL_OK;
}

static vel_status commit(request_state *q, message_list operations, handler_result *result) {
    vel_write stack[STACK_WRITES], *writes = stack;
    if (q->mode != MODE_BLOCKING && operations.left > NONBLOCK_ITEMS) return VEL_BUSY;
    if (operations.left > STACK_WRITES && !(writes = malloc(operations.left * sizeof *writes)))
        return VEL_E_NOMEM;
    vel_status status = apply(q, operations, writes, result);
    if (writes != stack) free(writes);
    return status;
}

static vel_status answer(request_state *q, transaction_request *r, handler_result *result) {
    if (buffer_reserve(q->out, REPLY_SLACK)) return VEL_E_NOMEM;
    put_varint(q->out, 1);
    put_name(q->out, "value");
    if (r->call == TRANSACTION_COMMIT) return commit(q, r->operations, result);
    if (enter_collection(q, &r->operation, false)) return DECLINED;
    if (r->call == TRANSACTION_VALIDATE) return validate(q, &r->operation.write);
    put_int(q->out, (int64_t)collection_changes(q->collection));
    return VEL_OK;
}

vel_status handle_transaction(vel_handler *a, const vel_roles *roles, transaction_request *request,
                              call_mode mode, vel_buffer *out, handler_result *result,
                              vel_error *error) {
    uint8_t stack[STACK_BYTES];
    request_state q = {.a = a, .mode = mode, .roles = roles, .out = out, .error = error};
    size_t before = out->size;
    result->seq = 0;
    result->applied = false;
    if (!a->transactions || a->read_only) return DECLINED;
    if (mode != MODE_BLOCKING && request->size > NONBLOCK_BYTES) return VEL_BUSY;
    buffer_borrow(&q.bodies, stack, sizeof stack);
    vel_status status = answer(&q, request, result);
    buffer_free(&q.bodies);
    for (; q.entered; q.entered--) handler_leave(a);
    if (status) out->size = before;
    return status;
}
