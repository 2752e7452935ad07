/* call.c: a call in the Raft log, in the simple form that the core decodes itself. */
#include "documents.h"
#include "value/value_inline.h"
#include "write/plain_call.h"

static uint32_t count_fields(const uint8_t *body, const uint8_t *end) {
    vel_fields it;
    CHECK(fields_begin(&it, body, (size_t)(end - body)) == VEL_OK);
    return it.left;
}

static void check_way_back(const vel_buffer *body, const vel_names *names) {
    vel_buffer spelled = {0}, again = {0};
    CHECK(body_to_inline(body->data, body->size, names, &spelled));
    CHECK(body_from_inline(spelled.data, spelled.data + spelled.size, names, &again));
    CHECK(again.size == body->size && !memcmp(again.data, body->data, body->size));
    buffer_free(&spelled);
    buffer_free(&again);
}

static void check_call(const vel_plain_call *call, const uint8_t *data, size_t size) {
    const uint8_t *const order[] = {data, call->name, call->number, call->named_end,
                                    call->id, call->fields, call->end};
    for (size_t i = 1; i < sizeof order / sizeof *order; i++) CHECK(order[i - 1] < order[i]);
    CHECK(call->end == data + size);
    vel_names *names = names_make(NAMES);
    vel_buffer body = {0};
    if (body_from_inline(call->fields, call->end, names, &body)) {
        document made = document_of(body.data, body.size, NAMES);
        const uint8_t *spelled = call->fields + (*call->fields == TAG_OBJECT8 ? 2 : 5);
        CHECK(made.valid);
        CHECK(count_fields(made.body, made.body + made.size) == count_fields(spelled, call->end));
        check_way_back(&body, names);
        document_free(&made);
    }
    buffer_free(&body);
    names_free(names);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    vel_plain_call call;
    if (plain_call_read(data, size, &call)) check_call(&call, data, size);
    return 0;
}
