/* read_ahead.c: see read_ahead.h. */
#include "queue/read_ahead.h"

#include "db/yield.h"
#include "queue/entries.h"

#define JOBS_MAX 1024u
#define COLD_CLAIMS_MIN 16u  /* a process that makes only a few claims reads only their jobs */
#define BYTES_MAX ((size_t)256 << 10)

/* Return the number of jobs to read, which grows with each cold claim. */
static size_t window(queue_state *state, const job_view *job) {
    if (atomic_get_relaxed(&state->reads_ahead)) return 0;
    size_t jobs = state->cold_claims * state->cold_claims;
    size_t fitting = BYTES_MAX / (size_t)(job->end - job->body);
    if (jobs < JOBS_MAX) state->cold_claims++;
    return state->cold_claims < COLD_CLAIMS_MIN ? 0 : jobs < fitting ? jobs : fitting;
}

static size_t list_next(vel_queue *q, job_topics topics, const job_view *job, uint64_t *hashes) {
    entries s;
    text_part topic;
    size_t count = 0, most = window(q->c->queue, job);
    if (topics.at != topics.end && text_part_open(&topic, job_value(job, JOB_TOPIC)))
        entries_open_state(&s, q, "ready", topic.key);
    else
        entries_open(&s, q->ready, NO_PREFIX);
    while (count < most && count < JOBS_MAX && !entries_next(&s, q)) hashes[count++] = s.hash;
    return count;
}

static void load(vel_queue *q, const uint64_t *hashes, size_t left) {
    index_read reads[INDEX_SLICE];
    vel_buffer records = {0};
    vel_status status = VEL_OK;
    for (size_t count; left && !status && records.size < BYTES_MAX; left -= count) {
        count = left < INDEX_SLICE ? left : INDEX_SLICE;
        for (size_t i = 0; i < count; i++) reads[i].hash = *hashes++;
        status = engine_read_hashes_within(q->e, q->c, NULL, reads, &count, BYTES_MAX,
                                           MODE_BLOCKING, false, &records, q->error);
    }
    buffer_free(&records);
}

void read_ahead(vel_queue *q, job_topics topics, const job_view *job) {
    uint64_t hashes[JOBS_MAX];
    commit_lock_interleave(&q->e->commit_lock);
    bool is_usable = !collection_is_suspended(q->e, q->c) && !queue_open(q);
    size_t count = is_usable ? list_next(q, topics, job, hashes) : 0;
    if (count) atomic_set_relaxed(&q->c->queue->reads_ahead, true);
    commit_lock_release(&q->e->commit_lock);
    if (!count) return;
    load(q, hashes, count);
    atomic_set_relaxed(&q->c->queue->reads_ahead, false);
}
