/* query_call.c: the calls that the server's core executes with a prepared statement.
 *
 * Input: the payload of a CALL.
 */
#include "db/write.h"
#include "fuzz.h"
#include "serve/protocol/query_call.h"
#include "value/edit.h"
#include "value/value_key.h"

/* {"a": 1, "b": [null]}, with the names below. */
static const uint8_t document[] = {2, 1, FIXINT_ZERO + 1, 2, TAG_LIST8, 2, 1, TAG_NULL};

static vel_names *some_names(void) {
    vel_names *names = names_new();
    uint32_t number;
    for (uint8_t name = 'a'; name <= 'e'; name++) CHECK(!names_add(names, &name, 1, &number));
    return names;
}

static void check_scalar(filter_value v) {
    vel_buffer key = {0};
    CHECK(call_is_scalar(v) && !value_key(v.at, v.end, NULL, SIZE_MAX, &key));
    buffer_free(&key);
}

/* Each value lies in the filter, and is a scalar with an index key, or a list of those. */
static void check_values(const query_call *call) {
    vel_fields list;
    filter_value item;
    CHECK(call->key_size <= QUERY_KEY_MAX && call->value_count <= QUERY_CALL_VALUES_MAX);
    for (const filter_value *v = call->values; v < call->values + call->value_count; v++) {
        CHECK(v->at > call->filter.at && v->end <= call->filter.end);
        CHECK(value_skip(v->at, v->end) == v->end);
        if (!call_enter(*v, KIND_LIST, &list)) check_scalar(*v);
        else while (call_next_item(&list, &item)) check_scalar(item);
    }
}

static void check_filter(const query_call *call, uint64_t keys, const vel_names *names) {
    vel_filter f;
    CHECK(!filter_open(&f, names));
    if (query_call_filter(call, keys, &f))
        CHECK(!f.needs_python && filter_try(&f, document, sizeof document) != FILTER_MAYBE);
    filter_close(&f);
}

/* An accepted update turns a valid document into a valid one. */
static void check_update(const query_call *call, vel_names *names) {
    vel_buffer update = {0}, after = {0};
    size_t where;
    const char *why;
    uint8_t kind = query_call_update(call, names, &update);
    if (kind == WRITE_MERGE)
        CHECK(!body_merge(document, sizeof document, update.data, update.size, &after));
    if (kind == WRITE_EDIT)
        (void)body_edit(document, sizeof document, update.data, update.size, names, 1, &after);
    if (after.size) CHECK(!body_validate(after.data, after.size, names_count(names), &where, &why));
    buffer_free(&update);
    buffer_free(&after);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    query_call call;
    if (!query_call_read(data, size, &call)) return 0;
    vel_names *names = some_names();
    check_values(&call);
    check_filter(&call, UINT64_MAX, names);
    check_filter(&call, size, names);
    check_update(&call, names);
    names_free(names);
    return 0;
}
