/* queue.c: the calls on a job queue, in the form that the core decodes itself. */
#include "documents.h"
#include "serve/queue_request.h"

static void check_job(job_input job, const uint8_t *data, size_t size) {
    CHECK(job.id_size && job.id_size <= ID_SIZE_MAX && utf8_valid(job.id, job.id_size));
    CHECK(job.id > data && job.id + job.id_size <= data + size);
    CHECK(!job.fields || (job.fields > data && job.fields_end <= data + size));
}

static void check_duration(int64_t ns) { CHECK(ns >= 0 && ns <= INT64_MAX / 2); }

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    queue_request r = {0};
    value_parts topic;
    if (!queue_request_read(data, size, &r)) return 0;
    check_duration(r.put.delay);
    check_duration(r.put.ttl);
    check_duration(r.claim.lease);
    check_duration(r.duration);
    while (topics_next(&r.claim.topics, &topic)) {
        CHECK(topic.kind == KIND_STRING && utf8_valid(topic.data, topic.size));
        CHECK(topic.data > data && topic.data + topic.size <= data + size);
    }
    if (r.verb == QUEUE_CHANGE || r.verb == QUEUE_RENEW) check_job(r.job, data, size);
    while (r.jobs.left && queue_job_read(&r.jobs, &r.job)) check_job(r.job, data, size);
    return 0;
}
