/* queue_request.c: see queue_request.h. */
#include "serve/queue_request.h"

#define DURATION_MAX ((int64_t)100 * 31557600 * 1000000000)  /* 100 years, as in the bindings */
#define JOB_SIZE_MIN 8u  /* bytes: no job of a put is shorter */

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

static bool read_job(span id, span fields, job_input *out) {
    span text;
    if (!read_id(id, &text)) return false;
    *out = (job_input){text.at, fields.at, fields.end, (uint32_t)size_of(text)};
    return true;
}

bool queue_job_read(message_list *jobs, job_input *out) {
    span value, parts[2];
    return read_element(jobs, &value) && read_elements(value, parts, 2) &&
           read_job(parts[0], parts[1], out);
}

static bool read_arguments(span args, queue_request *r) {
    span a[6];
    switch (r->verb) {
    case QUEUE_TIME:
        return read_elements(args, a, 0);
    case QUEUE_WAIT:
        return read_elements(args, a, 2) && read_topics(a[0], &r->claim.topics) &&
               read_duration(a[1], &r->duration);
    case QUEUE_PUT:
        return read_elements(args, a, 4) && read_list(a[0], &r->jobs) && r->jobs.left &&
               r->jobs.left <= r->size / JOB_SIZE_MIN && read_duration(a[1], &r->put.delay) &&
               read_bounded(a[2], INT64_MAX, &r->put.at) && read_duration(a[3], &r->put.ttl);
    case QUEUE_CLAIM:  /* one that is resent needs a search, which Python does */
        return read_elements(args, a, 6) && read_topics(a[0], &r->claim.topics) &&
               read_bounded(a[1], INT64_MAX, &r->claim.count) &&
               read_duration(a[2], &r->claim.lease) &&
               read_bounded(a[3], INT64_MAX, &r->claim.max_attempts) &&
               read_int(a[4], &r->claim.token) && *a[5].at == TAG_FALSE;
    case QUEUE_CHANGE:
        return read_elements(args, a, 5) &&
               read_job(a[0], *a[2].at == TAG_NULL ? (span){0} : a[2], &r->job) &&
               read_int(a[1], &r->token) && read_duration(a[3], &r->put.delay) &&
               read_duration(a[4], &r->put.ttl);
    default:
        return read_elements(args, a, 3) && read_job(a[0], (span){0}, &r->job) &&
               read_int(a[1], &r->token) && read_duration(a[2], &r->duration);
    }
}

bool queue_request_read(const uint8_t *data, size_t size, queue_request *out) {
    static const char *const methods[QUEUE_VERBS] = {
        [QUEUE_TIME] = "_queue_time",   [QUEUE_WAIT] = "_queue_wait",
        [QUEUE_PUT] = "_queue_put",     [QUEUE_CLAIM] = "_queue_claim",
        [QUEUE_CHANGE] = "_queue_change", [QUEUE_RENEW] = "_queue_renew",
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
