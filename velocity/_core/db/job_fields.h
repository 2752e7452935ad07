/* job_fields.h: reads the documents of a queue. docs/internals/queue.md describes their fields.
 *
 * A queue is an ordinary collection, so a field may be missing or have any type.
 *
 * Threads: a job_names requires commit_lock.
 */
#ifndef VEL_JOB_FIELDS_H
#define VEL_JOB_FIELDS_H

#include "value/names.h"
#include "value/value_parts.h"

/* These are also in py/api/queue/documents.py. */
#define RESERVED_ID "_velocity/"  /* begins the id of each document that is not a job */
#define READY_INDEX "queue_ready"  /* the names of the indexes that every queue has */
#define TOPICS_INDEX "queue_topics"
#define TIMERS_INDEX "queue_timers"
#define SETTINGS_ID RESERVED_ID "settings"
#define DUE_BLOCKED ((int64_t)9000000000000000000)  /* the `due` of a job that waits for its key */

typedef enum {
    JOB_OTHER, JOB_STATE, JOB_TOPIC, JOB_PRIORITY, JOB_BODY, JOB_KEY, JOB_DUE, JOB_SEQUENCE,
    JOB_POSITION, JOB_ATTEMPTS, JOB_MAX_ATTEMPTS, JOB_TOKEN, JOB_CLAIMS, JOB_CLAIMED, JOB_WORKER,
    JOB_DEADLINE, JOB_LEASE_ID, JOB_ERROR, JOB_TRACEBACK, JOB_CANCELLED, JOB_NEXT, JOB_NEXT_EXPIRY,
    JOB_RELEASED, LEASE_JOB,
    SETTING_LEASE, SETTING_BACKOFF, SETTING_TIME_LIMIT, SETTING_KEEP, SETTING_KEEP_DEAD,
    SETTING_KEY_LIMIT,
    JOB_FIELDS
} job_field;
extern const char *const job_field_names[JOB_FIELDS];

/* The numbers of those names in a collection's dictionary. Zeroed, it knows none. */
typedef struct {
    uint32_t seen;  /* names of the dictionary that have been examined */
    uint32_t restored;  /* names_restored at that time */
    uint32_t numbers[JOB_FIELDS];
    uint8_t fields[256];  /* by number */
} job_names;

/* The positions of the fields in a body, which it borrows. */
typedef struct {
    const uint8_t *body, *end;
    uint32_t present;  /* a bit for each field that is not null */
    uint32_t at[JOB_FIELDS];
} job_view;

void job_view_open(job_view *v, job_names *known, const vel_names *names, const uint8_t *body,
                   size_t size);

VEL_INLINE bool job_has(const job_view *v, job_field f) { return v->present >> f & 1; }

VEL_INLINE value_parts job_value(const job_view *v, job_field f) {
    return job_has(v, f) ? parts_read(v->body + v->at[f]) : (value_parts){.kind = KIND_NULL};
}

/* An int field that is not negative, or else `otherwise`. */
VEL_INLINE int64_t job_int_or(const job_view *v, job_field f, int64_t otherwise) {
    value_parts field = job_value(v, f);
    return field.kind == KIND_INT && field.number >= 0 ? field.number : otherwise;
}
VEL_INLINE int64_t job_int(const job_view *v, job_field f) { return job_int_or(v, f, 0); }

VEL_INLINE bool text_is(value_parts value, const void *text, size_t size) {
    return value.kind == KIND_STRING && value.size == size && !memcmp(value.data, text, size);
}

VEL_INLINE bool job_state_is(const job_view *v, const char *state) {
    return text_is(job_value(v, JOB_STATE), state, strlen(state));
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
