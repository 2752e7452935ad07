/* queue_request.c: see queue_request.h. */
#include "serve/protocol/queue_request.h"

#define DURATION_MAX ((int64_t)100 * 31557600 * 1000000000)  /* 100 years, as in the bindings */
#define JOB_SIZE_MIN 7u  /* bytes: no job is shorter */

static bool read_bounded(span value, int64_t most, int64_t *out) {
    return read_int(value, out) && *out >= 0 && *out <= most;
}

static bool read_duration(span value, int64_t *out) {
    return read_bounded(value, DURATION_MAX, out);
}

static bool read_topics(span value, job_topics *out) {
    message_list list;
    span each, text;
    if (!read_list(value, &list)) return false;
    *out = (job_topics){list.at, list.end};
    while (list.left)
        if (!read_element(&list, &each) || !read_text(each, &text)) return false;
    return true;
}

static bool read_flag(span value, bool *out) {
    *out = *value.at == TAG_TRUE;
    return *out || *value.at == TAG_FALSE;
}

bool queue_job_read(job_event_kind event, message_list *jobs, job_target *out) {
    span value, id, parts[3];
    bool puts = event == EVENT_PUT || event == EVENT_REPLACE;
    if (!read_element(jobs, &value) || !read_elements(value, parts, puts ? 2 : 3) ||
        !read_id(parts[0], &id))
        return false;
    span fields = parts[puts ? 1 : 2];
    *out = (job_target){.id = {id.at, size_of(id)}};
    if (event == EVENT_RENEW)
        return read_int(parts[1], &out->token) && read_int(fields, &out->lease);
    if (puts || *fields.at != TAG_NULL) out->fields = (job_bytes){fields.at, size_of(fields)};
    return puts || read_int(parts[1], &out->token);
}

static bool read_jobs(span value, queue_request *r) {
    return read_list(value, &r->jobs) && r->jobs.left && r->jobs.left <= r->size / JOB_SIZE_MIN;
}

static bool read_put(span args, queue_request *r) {
    span a[5];
    bool replaces = false;
    if (!read_elements(args, a, 4) && !(read_elements(args, a, 5) && read_flag(a[4], &replaces)))
        return false;
    r->event.kind = replaces ? EVENT_REPLACE : EVENT_PUT;
    return read_jobs(a[0], r) && read_duration(a[1], &r->event.duration) &&
           read_bounded(a[2], INT64_MAX, &r->event.at) && read_duration(a[3], &r->event.ttl);
}

/* One that is resent needs a search, which Python does. */
static bool read_claim(span args, claim_options *o) {
    span a[8], worker;
    *o = (claim_options){.for_message = true};
    if (!read_elements(args, a, 8) || !read_topics(a[0], &o->topics) ||
        !read_bounded(a[1], INT64_MAX, &o->count) || !read_int(a[2], &o->claim.lease) ||
        !read_int(a[3], &o->claim.max_attempts) || !read_int(a[4], &o->claim.token) ||
        *a[5].at != TAG_FALSE)
        return false;
    if (!read_text(a[6], &worker) || size_of(worker) > WORKER_SIZE_MAX) return false;
    o->claim.worker = (job_bytes){worker.at, size_of(worker)};
    return read_flag(a[7], &o->checks_schedules);
}

static bool read_event(span args, queue_request *r) {
    span a[4];
    int64_t kind;
    if (!read_elements(args, a, 4) || !read_bounded(a[0], EVENT_REVIVE, &kind)) return false;
    r->event.kind = (job_event_kind)kind;
    return read_jobs(a[1], r) && read_int(a[2], &r->event.duration) &&
           read_duration(a[3], &r->event.backoff);
}

static bool read_arguments(span args, queue_request *r) {
    span a[2];
    r->event = (job_event){0};
    r->jobs = (message_list){0};
    switch (r->verb) {
    case QUEUE_TIME:
        return read_elements(args, a, 0);
    case QUEUE_WAIT:
        return read_elements(args, a, 2) && read_topics(a[0], &r->claim.topics) &&
               read_duration(a[1], &r->duration);
    case QUEUE_PUT:
        return read_put(args, r);
    case QUEUE_TAKE:
        return read_claim(args, &r->claim);
    default:
        return read_event(args, r);
    }
}

bool queue_request_read(const uint8_t *data, size_t size, queue_request *out) {
    static const char *const methods[QUEUE_VERBS] = {
        [QUEUE_TIME] = "_queue_time", [QUEUE_WAIT] = "_queue_wait",   [QUEUE_PUT] = "_queue_put",
        [QUEUE_TAKE] = "_queue_take", [QUEUE_APPLY] = "_queue_apply",
    };
    vel_fields it;
    span value, method, args;
    if (!size || fields_begin(&it, data, size) || !read_field(&it, "method", &value) ||
        !read_text(value, &method) || !size_of(method) || *method.at != '_')
        return false;
    for (out->verb = 0; out->verb < QUEUE_VERBS && !equals(method, methods[out->verb]);)
        out->verb++;
    out->size = size;
    return out->verb < QUEUE_VERBS && read_field(&it, "collection", &value) &&
           read_collection(value, &out->collection) && read_field(&it, "args", &args) &&
           !it.left && read_arguments(args, out);
}
