/* job_fields.c: see job_fields.h. */
#include "db/job_fields.h"

const char *const job_field_names[JOB_FIELDS] = {
    [JOB_STATE] = "state", [JOB_TOPIC] = "topic", [JOB_PRIORITY] = "priority", [JOB_BODY] = "body",
    [JOB_KEY] = "key", [JOB_DUE] = "due", [JOB_SEQUENCE] = "sequence", [JOB_POSITION] = "position",
    [JOB_ATTEMPTS] = "attempts", [JOB_MAX_ATTEMPTS] = "max_attempts", [JOB_TOKEN] = "token",
    [JOB_CLAIMS] = "claims", [JOB_CLAIMED] = "claimed", [JOB_WORKER] = "worker",
    [JOB_DEADLINE] = "deadline", [JOB_LEASE_ID] = "lease_id", [JOB_ERROR] = "error",
    [JOB_TRACEBACK] = "traceback", [JOB_CANCELLED] = "cancelled", [JOB_NEXT] = "next",
    [JOB_NEXT_EXPIRY] = "next_expiry", [LEASE_JOB] = "job", [SETTING_LEASE] = "lease",
    [SETTING_BACKOFF] = "backoff", [SETTING_TIME_LIMIT] = "time_limit", [SETTING_KEEP] = "keep",
    [SETTING_KEEP_DEAD] = "keep_dead", [SETTING_KEY_LIMIT] = "key_limit",
    [JOB_RELEASED] = "released",
};
static_assert(JOB_FIELDS <= 32, "job_view.present has a bit for each field");

static job_field field_named(const uint8_t *name, size_t size) {
    job_field f = JOB_FIELDS - 1;
    while (f && (strlen(job_field_names[f]) != size || memcmp(job_field_names[f], name, size))) f--;
    return f;
}

static void learn_names(job_names *known, const vel_names *names) {
    /* Only a read-only dictionary gains names among those that were examined. */
    if (vel_unlikely(names->read_only) && known->restored != names_restored(names))
        *known = (job_names){.restored = names_restored(names)};
    while (known->seen < names_count(names)) {
        uint32_t size;
        const uint8_t *name = names_bytes(names, ++known->seen, &size);
        job_field f = field_named(name, size);
        known->numbers[f] = known->seen;
        if (known->seen < sizeof known->fields) known->fields[known->seen] = (uint8_t)f;
    }
}

static job_field field_of(const job_names *known, const vel_field *field) {
    if (!field->number) return field_named(field->name, field->name_size);
    if (field->number < sizeof known->fields) return known->fields[field->number];
    job_field f = JOB_FIELDS - 1;
    while (f && known->numbers[f] != field->number) f--;
    return f;
}

void job_view_open(job_view *v, job_names *known, const vel_names *names, const uint8_t *body,
                   size_t size) {
    vel_fields it;
    vel_field field;
    learn_names(known, names);
    v->body = body;
    v->end = body + size;
    v->present = 0;
    if (fields_begin(&it, body, size)) return;
    while (!fields_next(&it, &field)) {
        job_field f = field_of(known, &field);
        v->at[f] = (uint32_t)(field.value - body);
        v->present |= (uint32_t)(*field.value != TAG_NULL) << f;
    }
}
