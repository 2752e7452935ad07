/* queue.c: the calls on a job queue, in the form that the core decodes itself. */
#include "documents.h"
#include "serve/protocol/queue_request.h"

static void check_job(job_target job, const uint8_t *data, size_t size) {
    CHECK(job.id.size && job.id.size <= ID_SIZE_MAX && utf8_valid(job.id.at, job.id.size));
    CHECK(job.id.at > data && job.id.at + job.id.size <= data + size);
    CHECK(!job.fields.size ||
          (job.fields.at > data && job.fields.at + job.fields.size <= data + size));
}

static void check_duration(int64_t ns) { CHECK(ns >= 0 && ns <= INT64_MAX / 2); }

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    queue_request r = {0};
    value_parts topic;
    if (!queue_request_read(data, size, &r)) return 0;
    CHECK(r.event.kind < EVENT_CHANGE && r.claim.claim.worker.size <= WORKER_SIZE_MAX);
    check_duration(r.event.ttl);
    check_duration(r.duration);
    while (topics_next(&r.claim.topics, &topic)) {
        CHECK(topic.kind == KIND_STRING && utf8_valid(topic.data, topic.size));
        CHECK(topic.data > data && topic.data + topic.size <= data + size);
    }
    for (job_target job; r.jobs.left && queue_job_read(r.event.kind, &r.jobs, &job);)
        check_job(job, data, size);
    return 0;
}
