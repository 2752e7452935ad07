/* query_call.c: the arguments and the key of a call. See query_call.h. */
#include "serve/protocol/query_call.h"

#include <math.h>

#define MARKER_NAME 1           /* the name of a marker's field (message.pxi) */
/* The bounds within which an embedded `find` uses a cached plan (bindings/query/result.pxi). */
#define LIMIT_MAX 255
#define OFFSET_MAX INT32_MAX

typedef enum {
    ARG_NONE, ARG_FILTER, ARG_SORT, ARG_LIMIT, ARG_OFFSET, ARG_UPDATE, ARG_UPSERT, ARG_RETURN_NEW,
    ARG_CONSISTENCY, ARG_FIELDS, ARG_TTL, ARG_ARRAY_FILTERS, ARG_TIMEOUT, ARGS
} argument;

static const char *const argument_names[ARGS] = {
    [ARG_FILTER] = "filter", [ARG_SORT] = "sort", [ARG_LIMIT] = "limit", [ARG_OFFSET] = "offset",
    [ARG_UPDATE] = "update", [ARG_UPSERT] = "upsert", [ARG_RETURN_NEW] = "return_new",
    [ARG_CONSISTENCY] = "consistency", [ARG_FIELDS] = "fields", [ARG_TTL] = "ttl",
    [ARG_ARRAY_FILTERS] = "array_filters", [ARG_TIMEOUT] = "timeout",
};

typedef struct {
    const char *name;
    uint32_t required, positional;  /* numbers of leading parameters */
    uint8_t parameters[ARGS];       /* ends with ARG_NONE */
} signature;

#define KEYWORDS ARG_CONSISTENCY, ARG_TIMEOUT
static const signature signatures[QUERY_VERBS] = {
    [QUERY_FIND] = {"find", 0, 5,
                    {ARG_FILTER, ARG_SORT, ARG_LIMIT, ARG_OFFSET, ARG_FIELDS, KEYWORDS}},
    [QUERY_FIND_ONE] = {"find_one", 0, 2, {ARG_FILTER, ARG_SORT, ARG_FIELDS, KEYWORDS}},
    [QUERY_COUNT] = {"count", 0, 1, {ARG_FILTER, KEYWORDS}},
    [QUERY_UPDATE_ONE] = {"find_one_and_update", 2, 5,
                          {ARG_FILTER, ARG_UPDATE, ARG_SORT, ARG_UPSERT, ARG_RETURN_NEW, ARG_FIELDS,
                           ARG_TTL, ARG_ARRAY_FILTERS, KEYWORDS}},
    [QUERY_DELETE_ONE] = {"find_one_and_delete", 1, 2,
                          {ARG_FILTER, ARG_SORT, ARG_FIELDS, KEYWORDS}},
};

/* --- arguments -------------------------------------------------------------------------------- */

/* Read the method, which clients send first. The payload has not been validated yet. */
static bool read_verb(vel_fields *it, query_verb *out) {
    vel_field f;
    if (fields_next(it, &f) || !call_name_is(&f, "method")) return false;
    value_parts name = parts_read(f.value);
    for (*out = 0; name.kind == KIND_STRING && *out < QUERY_VERBS; ++*out) {
        const char *known = signatures[*out].name;
        if (name.size == strlen(known) && !memcmp(name.data, known, name.size)) return true;
    }
    return false;
}

static bool assign(filter_value *args, uint8_t parameter, filter_value value) {
    if (parameter == ARG_NONE || args[parameter].at) return false;
    args[parameter] = value;
    return true;
}

static bool read_positional(const signature *s, filter_value list, filter_value *args) {
    vel_fields it;
    filter_value item;
    if (!call_enter(list, KIND_LIST, &it) || it.left > s->positional) return false;
    for (const uint8_t *parameter = s->parameters; call_next_item(&it, &item); parameter++)
        if (!assign(args, *parameter, item)) return false;
    return true;
}

static bool read_keywords(const signature *s, filter_value object, filter_value *args) {
    vel_fields it;
    vel_field f;
    if (!call_enter(object, KIND_OBJECT, &it)) return false;
    while (!fields_next(&it, &f)) {
        const uint8_t *parameter = s->parameters;
        while (*parameter && !call_name_is(&f, argument_names[*parameter])) parameter++;
        if (!assign(args, *parameter, call_value_of(&f))) return false;
    }
    return true;
}

/* Read a field of the call other than its method. */
static bool read_field(const vel_field *f, filter_value *args, query_call *call) {
    const signature *s = &signatures[call->verb];
    if (call_name_is(f, "args")) return read_positional(s, call_value_of(f), args);
    if (call_name_is(f, "kwargs")) return read_keywords(s, call_value_of(f), args);
    call->collection = call_value_of(f);
    return call_name_is(f, "collection");
}

static bool read_count(filter_value value, int64_t least, int64_t most, uint64_t *out) {
    if (!value.at) return true;
    value_parts parts = parts_read(value.at);
    *out = (uint64_t)parts.number;
    return parts.kind == KIND_INT && parts.number >= least && parts.number <= most;
}

static bool read_flag(filter_value value, bool *out) {
    if (value.at) *out = *value.at == TAG_TRUE;
    return !value.at || *value.at == TAG_TRUE || *value.at == TAG_FALSE;
}

static bool is_null(filter_value value) { return !value.at || *value.at == TAG_NULL; }

static bool read_timeout(filter_value value, double *out) {
    *out = INFINITY;
    if (is_null(value)) return true;
    value_parts parts = parts_read(value.at);
    *out = parts.kind == KIND_INT ? (double)parts.number : parts.real;
    return *out > 0 && isfinite(*out);  /* other types have 0 in `real` */
}

static filter_value or_null(filter_value value) {
    static const uint8_t null = TAG_NULL;
    return value.at ? value : (filter_value){&null, &null + 1};
}

static bool read_arguments(const filter_value *args, query_call *call) {
    const signature *s = &signatures[call->verb];
    for (uint32_t i = 0; i < s->required; i++)
        if (!args[s->parameters[i]].at) return false;
    call->filter = or_null(args[ARG_FILTER]);
    call->sort = or_null(args[ARG_SORT]);
    call->fields = or_null(args[ARG_FIELDS]);
    call->update = or_null(args[ARG_UPDATE]);
    call->limit = call->verb == QUERY_FIND || call->verb == QUERY_COUNT ? UINT64_MAX : 1;
    call->offset = 0;
    call->upsert = false;
    call->return_new = call->verb == QUERY_UPDATE_ONE;
    return (is_null(args[ARG_LIMIT]) || read_count(args[ARG_LIMIT], 1, LIMIT_MAX, &call->limit)) &&
           read_count(args[ARG_OFFSET], 0, OFFSET_MAX, &call->offset) &&
           read_flag(args[ARG_UPSERT], &call->upsert) &&
           read_flag(args[ARG_RETURN_NEW], &call->return_new) &&
           (is_null(call->fields) || !query_call_writes(call)) &&
           is_null(args[ARG_TTL]) && is_null(args[ARG_ARRAY_FILTERS]) &&
           read_timeout(args[ARG_TIMEOUT], &call->timeout);
}

/* --- the key ---------------------------------------------------------------------------------- */

static bool key_add(query_call *call, const void *bytes, size_t size) {
    if (size > QUERY_KEY_MAX - call->key_size) return false;
    memcpy(call->key + call->key_size, bytes, size);
    call->key_size += (uint32_t)size;
    return true;
}

static bool key_add_head(query_call *call, uint8_t tag, uint32_t count) {
    uint8_t head[6] = {tag};
    return key_add(call, head, (size_t)(varint_write(head + 1, count) - head));
}

static bool key_add_value(query_call *call, filter_value value) {
    return key_add(call, value.at, (size_t)(value.end - value.at));
}

/* Native types get their own key, so Python first checks that the collection has them. */
static bool key_add_scalar(query_call *call, filter_value value) {
    uint8_t tag = is_null(value) ? TAG_NULL : tag_is_native(*value.at) ? TAG_DATE : TAG_TRUE;
    return !isnan(parts_read(value.at).real) && key_add_head(call, tag, 0);
}

static bool collect(query_call *call, filter_value value) {
    if (call->value_count == QUERY_CALL_VALUES_MAX) return false;
    call->values[call->value_count++] = value;
    return true;
}

/* Add the list of an $in or a $nin, which is one value. It may have only scalars. */
static bool key_add_set(query_call *call, filter_value list) {
    vel_fields it;
    filter_value item;
    bool added = call_enter(list, KIND_LIST, &it) && key_add_head(call, TAG_LIST8, it.left);
    while (added && call_next_item(&it, &item))
        added = call_is_scalar(item) && key_add_scalar(call, item);
    return added && collect(call, list);
}

/* Add the structure of a value, and collect its values as python/pyquery.h does. Null is part of
 * the structure, because it equals a missing field and cannot be a bound. body_validate has bounded
 * the depth. */
static bool key_add_shape(query_call *call, filter_value value) {
    vel_fields it;
    vel_field f;
    filter_value item;
    if (call_enter(value, KIND_OBJECT, &it)) {
        bool added = key_add_head(call, TAG_OBJECT8, it.left);
        while (added && !fields_next(&it, &f)) {
            bool is_set = call_name_is(&f, "$in") || call_name_is(&f, "$nin");
            added = f.name_size && *f.name != MARKER_NAME && key_add_head(call, 0, f.name_size) &&
                    key_add(call, f.name, f.name_size) &&
                    (is_set ? key_add_set : key_add_shape)(call, call_value_of(&f));
        }
        return added;
    }
    if (call_enter(value, KIND_LIST, &it)) {
        bool added = key_add_head(call, TAG_LIST8, it.left);
        while (added && call_next_item(&it, &item)) added = key_add_shape(call, item);
        return added;
    }
    return key_add_scalar(call, value) && collect(call, value);
}

static bool make_key(query_call *call, filter_value consistency) {
    call->key_size = call->value_count = 0;
    if (!key_add_head(call, (uint8_t)call->verb, call->limit == UINT64_MAX) ||
        !key_add_value(call, call->collection) || !key_add_value(call, or_null(consistency)) ||
        !key_add_value(call, call->sort) || !key_add_value(call, call->fields))
        return false;
    return is_null(call->filter) ||
           (parts_read(call->filter.at).kind == KIND_OBJECT && key_add_shape(call, call->filter));
}

bool query_call_read(const uint8_t *payload, size_t size, query_call *out) {
    filter_value args[ARGS] = {0};
    vel_fields it;
    vel_field f;
    size_t where;
    const char *why;
    if (!size || size > QUERY_CALL_MAX || fields_begin(&it, payload, size) ||
        !read_verb(&it, &out->verb) || body_validate(payload, size, 0, &where, &why))
        return false;
    out->collection.at = NULL;
    while (!fields_next(&it, &f))
        if (!read_field(&f, args, out)) return false;
    return out->collection.at && read_arguments(args, out) && make_key(out, args[ARG_CONSISTENCY]);
}
