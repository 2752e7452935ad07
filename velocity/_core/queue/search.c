/* search.c: see search.h. */
#include "queue/search.h"

#define DUE_SEEKS_MAX 1024  /* of queue_find_due_in */

static bool is_due(const found_job *job, const void *now) {
    return (job_state_is(&job->view, "held") || job_state_is(&job->view, "delayed")) &&
           job_int(&job->view, JOB_DUE) <= *(const int64_t *)now;
}

/* --- the first job of several topics ---------------------------------------------------------- */

typedef struct {
    vel_queue *q;
    const char *state;
    job_topics topics;
    bool is_timed;   /* the job must be due */
    int64_t seeks;   /* that are left */
    found_job *job;  /* NULL: any entry will do */
    /* The best entry so far, without its state and topic. */
    size_t size;     /* 0: none */
    uint64_t hash;
    bool is_read;    /* it is in *job */
    uint8_t key[INDEX_KEY_MAX];
} search;

static bool is_wanted(const found_job *job, const void *context) {
    const search *x = context;
    return job_state_is(&job->view, x->state) && (!x->is_timed || is_due(job, &x->q->now)) &&
           topics_include(x->topics, job_value(&job->view, JOB_TOPIC));
}

/* Make the first job of a scan the best one, if it precedes that. */
static vel_status improve(search *x, entries *s) {
    vel_status status = VEL_OK;
    while (!status && x->seeks-- > 0 && !(status = entries_next(s, x->q))) {
        job_bytes order = {s->key.at + s->prefix_size, s->key.size - s->prefix_size};
        if (x->size && bytes_order(order.at, order.size, x->key, x->size) >= 0) break;
        if (x->is_timed && entries_time(s, PART_DUE) > x->q->now) {
            entries_skip(s, entries_through(s, PART_PRIORITY));
            continue;
        }
        if (x->job) status = entries_read_current(s, x->q, is_wanted, x, x->job);
        else x->seeks = 0;
        if ((x->is_read = !status)) {
            memcpy(x->key, s->key.at + s->prefix_size, x->size = order.size);
            x->hash = s->hash;
            break;
        }
        if (status == VEL_NOT_FOUND) status = VEL_OK;
    }
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

static vel_status find_pause(vel_queue *q, job_bytes topic) {
    entries s;
    if (!q->c->queue->rules.any_paused) return VEL_NOT_FOUND;
    entries_open_state(&s, q, "paused", topic);
    return entries_next(&s, q);
}

static vel_status search_topic(search *x, job_bytes topic) {
    entries s;
    vel_status status = topic.size > PART_SIZE_MAX ? VEL_OK : find_pause(x->q, topic);
    if (status != VEL_NOT_FOUND) return status;
    entries_open_state(&s, x->q, x->state, topic);
    return improve(x, &s);
}

static vel_status search_each_topic(search *x) {
    entries s;
    vel_status status = VEL_OK;
    entries_open_state(&s, x->q, x->state, NO_PREFIX);
    while (!status && x->seeks > 0 && !(status = entries_next(&s, x->q))) {
        status = search_topic(x, entries_part(&s, PART_TOPIC));
        entries_skip(&s, entries_through(&s, PART_TOPIC));
    }
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

/* One index has the ready jobs of all topics. It serves unless its first job is paused. */
static vel_status search_all_topics(search *x) {
    entries s;
    text_part topic;
    bool any_paused = x->q->c->queue->rules.any_paused;
    if (x->is_timed || (any_paused && !x->job)) return search_each_topic(x);
    entries_open(&s, x->q->ready, NO_PREFIX);
    vel_status status = improve(x, &s);
    if (status || !x->size || !any_paused ||
        !text_part_open(&topic, job_value(&x->job->view, JOB_TOPIC)))
        return status;
    if ((status = find_pause(x->q, topic.key))) return status == VEL_NOT_FOUND ? VEL_OK : status;
    x->size = 0;
    return search_each_topic(x);
}

static vel_status find_first(vel_queue *q, const char *state, bool is_timed, job_topics topics,
                             found_job *out) {
    search x;  /* too large to clear */
    text_part topic;
    if (q->c->queue->rules.all_paused) return VEL_NOT_FOUND;
    x.q = q;
    x.state = state;
    x.topics = topics;
    x.is_timed = is_timed;
    x.seeks = is_timed ? DUE_SEEKS_MAX : INT64_MAX;
    x.job = out;
    x.size = 0;
    vel_status status = topics.at == topics.end ? search_all_topics(&x) : VEL_OK;
    for (value_parts name; !status && x.seeks > 0 && topics_next(&topics, &name);)
        if (text_part_open(&topic, name)) status = search_topic(&x, topic.key);
    if (status || !x.size) return status ? status : VEL_NOT_FOUND;
    return x.is_read ? VEL_OK : queue_read(q, x.hash, is_wanted, &x, out);
}

vel_status queue_find_ready(vel_queue *q, job_topics topics, found_job *out) {
    return find_first(q, "ready", false, topics, out);
}

vel_status queue_has_ready(vel_queue *q, job_topics topics) {
    return find_first(q, "ready", false, topics, NULL);
}

vel_status queue_find_due_in(vel_queue *q, const char *state, job_topics topics, found_job *out) {
    return find_first(q, state, true, topics, out);
}

/* --- timers ----------------------------------------------------------------------------------- */

vel_status queue_find_due(vel_queue *q, found_job *out) {
    entries s;
    if (!q->timers->tree.count) return VEL_NOT_FOUND;
    entries_open_range(&s, q->timers, NO_PREFIX, 0, q->now);
    return entries_read(&s, q, is_due, &q->now, out);
}

static bool is_due_lease(const found_job *lease, const void *now) {
    return job_state_is(&lease->view, "lease") &&
           job_int(&lease->view, JOB_DUE) <= *(const int64_t *)now;
}

vel_status queue_find_due_lease(vel_queue *q, found_job *out) {
    entries s;
    if (q->c->queue->rules.lease_due > q->now) return VEL_NOT_FOUND;
    entries_open_state(&s, q, "lease", NO_PREFIX);
    return entries_read(&s, q, is_due_lease, &q->now, out);
}

vel_status queue_next_due(vel_queue *q, int64_t *due) {
    entries s;
    *due = q->c->queue->rules.lease_due;
    entries_open_range(&s, q->timers, NO_PREFIX, 0, *due);
    vel_status status = entries_next(&s, q);
    if (!status) *due = entries_time(&s, 0);
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}
