/* job_fields.h: reads the document of a job. docs/internals/queue.md describes its fields.
 *
 * A queue is an ordinary collection, so a field may be missing or have any type.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_JOB_FIELDS_H
#define VEL_JOB_FIELDS_H

#include "value/names.h"
#include "value/value_parts.h"

typedef struct {
    const vel_names *names;
    const uint8_t *at;
    size_t size;
} job_body;

/* A field's encoded value, which ends at *end, or NULL if it is missing. */
VEL_INLINE const uint8_t *job_value(job_body b, const char *name, const uint8_t **end) {
    uint32_t number = names_find(b.names, (const uint8_t *)name, strlen(name));
    return number ? body_find(b.at, b.size, number, end) : NULL;
}

VEL_INLINE value_parts job_field(job_body b, const char *name) {
    const uint8_t *end, *value = job_value(b, name, &end);
    return value ? parts_read(value) : (value_parts){.kind = KIND_NULL};
}

/* An int field, or 0. */
VEL_INLINE int64_t job_int(job_body b, const char *name) {
    value_parts field = job_field(b, name);
    return field.kind == KIND_INT ? field.number : 0;
}

VEL_INLINE bool text_is(value_parts value, const void *text, size_t size) {
    return value.kind == KIND_STRING && value.size == size && !memcmp(value.data, text, size);
}

VEL_INLINE bool job_state_is(job_body b, const char *state) {
    return text_is(job_field(b, "state"), state, strlen(state));
}

/* The topics that a consumer accepts: consecutive encoded strings. If there are none, it accepts
 * all. */
typedef struct { const uint8_t *at, *end; } job_topics;

/* Read the next topic. Returns false after the last one. */
VEL_INLINE bool topics_next(job_topics *t, value_parts *out) {
    if (t->at == t->end) return false;
    *out = parts_read(t->at);
    t->at = out->data + out->size;
    return true;
}

VEL_INLINE bool topics_include(job_topics t, value_parts topic) {
    bool included = t.at == t.end;
    for (value_parts each; !included && topics_next(&t, &each);)
        included = text_is(topic, each.data, each.size);
    return included;
}

#endif
