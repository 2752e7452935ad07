/* turns.c: see turns.h. */
#include "queue/turns.h"

enum { SLOT_KEY, SLOT_STATE, SLOT_DUE, SLOT_POSITION };  /* the parts of an entry of queue_slots */
/* The ranges of a key in that index. Of two equal jobs, the one in the earlier range goes first. */
typedef enum { RANGE_READY, RANGE_DELAYED, RANGE_BLOCKED, RANGE_HELD } slot_range;

typedef struct {
    job_bytes key;
    job_bytes except;  /* an id; may be empty */
    bool is_unstarted;
} wanted_job;

static bool is_wanted(const found_job *job, const void *context) {
    const wanted_job *wanted = context;
    job_bytes id = found_id(job);
    text_part own;
    return !(wanted->is_unstarted && job_int(&job->view, JOB_ATTEMPTS)) &&
           bytes_order(id.at, id.size, wanted->except.at, wanted->except.size) &&
           text_part_open(&own, job_value(&job->view, JOB_KEY)) &&
           !bytes_order(own.key.at, own.key.size, wanted->key.at, wanted->key.size);
}

/* Returns VEL_NOT_FOUND if a scan has key_limit entries or more. */
static vel_status find_free_slot(vel_queue *q, entries *taken) {
    const index_cursor *c = &taken->cursor;
    uint64_t count, most = (uint64_t)q->c->queue->rules.key_limit;
    vel_status status =
        index_count_range(c->index, c->from, c->from_size, c->to, c->to_size, &count);
    if (status == VEL_BUSY) {
        for (count = 0, status = VEL_OK; count < most && !(status = entries_next(taken, q));)
            count++;
        if (status == VEL_NOT_FOUND) status = VEL_OK;
    }
    return status ? status : count < most ? VEL_OK : VEL_NOT_FOUND;
}

/* --- queue_keys: the key, the attempts and the sequence --------------------------------------- */

vel_status queue_has_key(vel_queue *q, job_bytes key) {
    entries s;
    entries_open(&s, q->keys, key);
    return entries_next(&s, q);
}

static void open_started(entries *s, vel_queue *q, job_bytes key) {
    entries_open_range(s, q->keys, key, 1, INT64_MAX);
}

static vel_status find_first_started(vel_queue *q, job_bytes key, found_job *out) {
    entries s;
    open_started(&s, q, key);
    return entries_read(&s, q, is_wanted, &(wanted_job){key, NO_PREFIX, false}, out);
}

static vel_status find_first_unstarted(vel_queue *q, job_bytes key, found_job *out) {
    entries s;
    entries_open_range(&s, q->keys, key, 0, 0);
    int64_t fixed = queue_ignore_expiry(q);
    vel_status status = entries_read(&s, q, is_wanted, &(wanted_job){key, NO_PREFIX, true}, out);
    queue_heed_expiry(q, fixed);
    return status;
}

/* --- queue_slots: the key, the state, the due time, the position and the sequence ------------- */

static void open_slots(entries *s, vel_queue *q, job_bytes key, slot_range range) {
    static const char *const states[] = {"ready", "delayed", "delayed", "held"};
    uint8_t bytes[INDEX_KEY_MAX];
    memcpy(bytes, key.at, key.size);
    job_bytes prefix = {bytes, key.size + state_part_write(bytes + key.size, states[range])};
    if (range == RANGE_HELD) entries_open(s, q->slots, prefix);
    else if (range == RANGE_BLOCKED)
        entries_open_range(s, q->slots, prefix, DUE_BLOCKED, DUE_BLOCKED);
    else entries_open_range(s, q->slots, prefix, 0, DUE_BLOCKED - 1);
}

/* The time at which a job is due, followed by its position and its sequence, as index keys. */
typedef struct {
    size_t size;
    uint8_t bytes[2 * INDEX_KEY_MAX];
} job_place;

static void place_read(job_place *place, const entries *s, slot_range range) {
    job_bytes due = entries_part(s, range == RANGE_BLOCKED ? SLOT_POSITION : SLOT_DUE);
    size_t rest_at = entries_through(s, SLOT_DUE).size;
    memcpy(place->bytes, due.at, due.size);
    memcpy(place->bytes + due.size, s->key.at + rest_at, s->key.size - rest_at);
    place->size = due.size + s->key.size - rest_at;
}

static vel_status find_earliest(vel_queue *q, job_bytes key, found_job *out) {
    entries s;
    job_place place, best;
    slot_range best_range = RANGE_HELD;
    best.size = 0;
    for (slot_range range = RANGE_READY; range <= RANGE_BLOCKED; range++) {
        open_slots(&s, q, key, range);
        vel_status status = entries_next(&s, q);
        if (status == VEL_NOT_FOUND) continue;
        if (status) return status;
        place_read(&place, &s, range);
        if (best.size && bytes_order(place.bytes, place.size, best.bytes, best.size) >= 0) continue;
        memcpy(best.bytes, place.bytes, best.size = place.size);
        best_range = range;
    }
    if (!best.size) return VEL_NOT_FOUND;
    open_slots(&s, q, key, best_range);
    return entries_read(&s, q, is_wanted, &(wanted_job){key, NO_PREFIX, false}, out);
}

vel_status queue_find_out_of_turn(vel_queue *q, job_bytes key, job_bytes turn, found_job *out) {
    entries s;
    wanted_job wanted = {key, turn, false};
    if (key.size > PART_SIZE_MAX) return VEL_NOT_FOUND;
    open_slots(&s, q, key, RANGE_READY);
    vel_status status = entries_read(&s, q, is_wanted, &wanted, out);
    if (status != VEL_NOT_FOUND) return status;
    open_slots(&s, q, key, RANGE_DELAYED);
    if ((status = entries_next(&s, q))) return status;
    entries_skip(&s, s.key);
    return entries_read(&s, q, is_wanted, &wanted, out);
}

/* --- the rule --------------------------------------------------------------------------------- */

vel_status queue_find_turn(vel_queue *q, job_bytes key, found_job *out) {
    entries taken;
    if (key.size > PART_SIZE_MAX) return VEL_NOT_FOUND;
    if (q->slots) open_slots(&taken, q, key, RANGE_HELD);
    else open_started(&taken, q, key);
    vel_status status = find_free_slot(q, &taken);
    if (status) return status;
    if (q->slots && q->c->queue->rules.key_limit > 1) return find_earliest(q, key, out);
    status = q->slots ? find_first_started(q, key, out) : VEL_NOT_FOUND;
    return status == VEL_NOT_FOUND ? find_first_unstarted(q, key, out) : status;
}
