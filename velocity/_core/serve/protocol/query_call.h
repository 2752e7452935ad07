/* query_call.h: reads the payload of a FRAME_CALL that finds, counts or claims documents.
 *
 * Calls with the same key differ only in the values of their filter, their update, their timeout,
 * and their numbers and flags. So if Python has accepted one of them, the collection, paths,
 * operators, sort, projection and consistency level of all are valid.
 *
 * These functions report no errors. They decline what they do not cover, and Python then executes
 * the call.
 *
 * Thread-safe: no state. No function reads beyond the bytes that it is given, whatever they are.
 */
#ifndef VEL_QUERY_CALL_H
#define VEL_QUERY_CALL_H

#include "eval/filter.h"

#define QUERY_CALL_MAX ((size_t)64 << 10)  /* bytes of a payload */
#define QUERY_KEY_MAX 2048u                /* bytes */
#define QUERY_CALL_VALUES_MAX 256u

typedef enum {
    QUERY_FIND, QUERY_FIND_ONE, QUERY_COUNT, QUERY_UPDATE_ONE, QUERY_DELETE_ONE, QUERY_VERBS
} query_verb;

/* The values point into the payload. An argument that was not given is a null. */
typedef struct {
    query_verb verb;
    filter_value collection, filter, sort, fields, update;
    uint64_t limit;   /* UINT64_MAX: none */
    uint64_t offset;
    double timeout;   /* seconds; infinite: none */
    bool upsert, return_new;
    uint32_t key_size, value_count;
    uint8_t key[QUERY_KEY_MAX];
    filter_value values[QUERY_CALL_VALUES_MAX];  /* as in query/cached_plan.h; none is NaN */
} query_call;

VEL_INLINE bool query_call_writes(const query_call *call) { return call->verb >= QUERY_UPDATE_ONE; }

/* Read and validate a payload. Returns false if it is another call, or is not covered. */
bool query_call_read(const uint8_t *payload, size_t size, query_call *out);

/* Compile and seal the conditions of the filter's keys i that have bit i in `keys`. It covers
 * comparisons with scalars, $in, $nin, $exists, $not, $and, $or and $nor. Requires: filter_open. */
bool query_call_filter(const query_call *call, uint64_t keys, vel_filter *f);

/* Encode the update with a collection's name numbers: as the body of a WRITE_MERGE if it only sets
 * top-level fields, and otherwise as that of a WRITE_EDIT. Returns that kind, or 0 if the update is
 * not covered or has a name without a number. Requires: *out is empty. */
uint8_t query_call_update(const query_call *call, const vel_names *names, vel_buffer *out);

/* --- for the files of this module ------------------------------------------------------------- */

VEL_INLINE bool call_name_is(const vel_field *f, const char *name) {
    return f->name_size == strlen(name) && !memcmp(f->name, name, f->name_size);
}
VEL_INLINE bool call_name_is_operator(const vel_field *f) {
    return f->name_size && *f->name == '$';
}
VEL_INLINE bool call_is_scalar(filter_value value) {
    return *value.at < TAG_LIST8 || *value.at > TAG_OBJECT32;
}
VEL_INLINE filter_value call_value_of(const vel_field *f) {
    return (filter_value){f->value, f->next};
}

/* Begin to iterate over an object or a list. Returns false if the value has another type. */
VEL_INLINE bool call_enter(filter_value value, value_kind kind, vel_fields *it) {
    value_parts parts = parts_read(value.at);
    return parts.kind == kind && !fields_begin(it, parts.data, parts.size);
}
/* Read the next item of a list. Returns false after the last one. */
VEL_INLINE bool call_next_item(vel_fields *it, filter_value *out) {
    if (!it->left) return false;
    it->left--;
    out->at = it->at;
    return (out->end = it->at = value_skip(it->at, it->end)) != NULL;
}

#endif
