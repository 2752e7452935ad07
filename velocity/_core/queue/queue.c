/* queue.c: see queue.h. */
#include "queue/queue.h"

#include <stdio.h>

#include "keydir/read.h"
#include "queue/entries.h"
#include "write/headroom.h"

vel_status queue_find_indexes(vel_queue *q) {
    const index_list *all = q->c->indexes;
    q->ready = q->topics = q->timers = q->keys = q->slots = NULL;
    for (uint32_t i = 0; all && i < all->count; i++) {
        vel_index *ix = all->at[i];
        if (index_state_of(ix) != INDEX_READY) continue;
        if (!q->ready && !strcmp(ix->name, READY_INDEX)) q->ready = ix;
        else if (!q->topics && !strcmp(ix->name, "queue_topics")) q->topics = ix;
        else if (!q->timers && !strcmp(ix->name, "queue_timers")) q->timers = ix;
        else if (!strcmp(ix->name, "queue_keys")) q->keys = ix;
        else if (!strcmp(ix->name, "queue_slots")) q->slots = ix;
        else if (!strcmp(ix->name, "queue_due")) q->timers = ix;  /* it has fewer ties */
    }
    if (!q->keys || queue_has_old_rules(q->e)) q->slots = NULL;
    return q->ready && q->topics && q->timers ? VEL_OK : VEL_MISMATCH;
}

static vel_status load_settings(vel_queue *q, queue_rules *r) {
    found_job found;
    const job_view *v = &found.view;
    found_open(&found);
    job_bytes id = {(const uint8_t *)SETTINGS_ID, sizeof SETTINGS_ID - 1};
    int64_t fixed = queue_ignore_expiry(q);
    vel_status status = queue_read_id(q, id, &found);
    queue_heed_expiry(q, fixed);
    if (status) found.view.present = 0;
    r->lease = job_int_or(v, SETTING_LEASE, UNSET);
    r->max_attempts = job_int_or(v, JOB_MAX_ATTEMPTS, UNSET);
    r->backoff = job_int_or(v, SETTING_BACKOFF, UNSET);
    r->time_limit = job_int(v, SETTING_TIME_LIMIT);
    r->keep = job_int(v, SETTING_KEEP);
    r->keep_dead = job_int_or(v, SETTING_KEEP_DEAD, KEEP_FOREVER);
    r->key_limit = job_int_or(v, SETTING_KEY_LIMIT, 1);
    found_close(&found);
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

static vel_status load_pauses(vel_queue *q, queue_rules *r) {
    entries s;
    entries_open_state(&s, q, "paused", NO_PREFIX);
    vel_status status = entries_next(&s, q);
    r->any_paused = !status;
    r->all_paused = !status && *entries_part(&s, PART_TOPIC).at == KEY_NULL;
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

static vel_status load_due(vel_queue *q, const char *state, int64_t *due) {
    entries s;
    entries_open_state(&s, q, state, NO_PREFIX);
    vel_status status = entries_next(&s, q);
    *due = status ? INT64_MAX : entries_time(&s, PART_DUE);
    return status == VEL_NOT_FOUND ? VEL_OK : status;
}

static vel_status load_rules(vel_queue *q, queue_state *state) {
    queue_rules rules;
    vel_status status = load_settings(q, &rules);
    if (!status) status = load_pauses(q, &rules);
    if (!status) status = load_due(q, "lease", &rules.lease_due);
    if (!status) status = load_due(q, "schedule", &rules.schedule_due);
    if (status) return status;
    if (rules.key_limit != state->rules.key_limit) queue_request_sweep(state);
    state->rules = rules;
    state->has_rules = !q->e->options.read_only;  /* whose documents change without notes */
    return VEL_OK;
}

vel_status queue_open(vel_queue *q) {
    engine_requires_lock(q->e);
    if (collection_gone(q->c, q->name) || queue_find_indexes(q)) return VEL_MISMATCH;
    if (!q->c->queue) q->c->queue = calloc(1, sizeof *q->c->queue);
    queue_state *state = q->c->queue;
    if (!state) return VEL_E_NOMEM;
    vel_status status = state->has_rules ? VEL_OK : load_rules(q, state);
    if (queue_has_other_turns(q, state)) queue_request_sweep(state);
    state->key_index = q->keys;
    state->slot_index = q->slots;
    if (!q->keys || !q->keys->tree.count) state->swept.size = state->sweeps = 0;
    return status;
}

/* --- documents -------------------------------------------------------------------------------- */

static vel_status read_at(vel_queue *q, uint64_t hash, int64_t time, job_test test,
                          const void *context, found_job *out) {
    index_read read = {.hash = hash};
    const vel_record *r = &out->record;
    out->bytes.size = 0;
    call_mode cached = q->mode == MODE_BLOCKING ? MODE_NONBLOCK : q->mode;
    vel_status status = engine_read_hash_at(q->e, q->c, &read, time, cached, &out->bytes, q->error);
    if ((out->was_cold = status == VEL_BUSY && q->mode == MODE_BLOCKING))
        status = engine_read_hash_at(q->e, q->c, &read, time, q->mode, &out->bytes, q->error);
    for (size_t at = read.at; !status && read.count--; at += vel_align8(r->size)) {
        record_read(out->bytes.data + at, &out->record);
        job_view_open(&out->view, &q->c->queue->names, q->c->names, r->body, r->body_size);
        if (test(out, context)) return VEL_OK;
    }
    return status ? status : VEL_NOT_FOUND;
}

vel_status queue_read(vel_queue *q, uint64_t hash, job_test test, const void *context,
                      found_job *out) {
    int64_t time = queue_has_old_rules(q->e) ? READ_PRESENT : BEFORE_ANY_EXPIRY;
    return read_at(q, hash, time, test, context, out);
}

bool queue_job_has_expired(const vel_queue *q, const found_job *job) {
    return engine_is_expired(q->e, job->record.expiry);
}

static bool has_id(const found_job *job, const void *context) {
    const job_bytes *id = context;
    return job->record.id_size == id->size && !memcmp(job->record.id, id->at, id->size);
}

vel_status queue_read_id(vel_queue *q, job_bytes id, found_job *out) {
    return read_at(q, engine_hash(q->e, id.at, id.size), READ_PRESENT, has_id, &id, out);
}

vel_status queue_read_link(vel_queue *q, const job_view *from, job_field link, found_job *out) {
    value_parts id = job_value(from, link);
    if (id.kind != KIND_STRING) return VEL_NOT_FOUND;
    vel_status status = queue_read_id(q, (job_bytes){id.data, id.size}, out);
    return status || job_int(from, JOB_TOKEN) == job_int(&out->view, JOB_TOKEN) ? status
                                                                                : VEL_NOT_FOUND;
}

job_bytes lease_id_of(job_bytes job_id, int64_t token, char bytes[LEASE_ID_SIZE]) {
    int size = snprintf(bytes, LEASE_ID_SIZE, RESERVED_ID "lease/%016llx%016llx",
                        (unsigned long long)token,
                        (unsigned long long)xxh3_64(job_id.at, job_id.size, 0));
    return (job_bytes){(const uint8_t *)bytes, (size_t)size};
}

void queue_change_open(const vel_queue *q, job_change *x, size_t added) {
    const vel_engine *e = q->e;
    change_open(x, q->c->queue, q->c->names, q->now);
    x->has_old_rules = queue_has_old_rules(e);
    x->is_tight =
        e->slab.budget && !e->options.soft_limit && !headroom_allows(e, NULL, (int64_t)added + 1);
}

vel_status queue_write(vel_queue *q, job_bytes id, const job_change *x, vel_buffer *bytes,
                       vel_write *w) {
    static const uint8_t kinds[] = {[CHANGE_NONE] = WRITE_CHECK, [CHANGE_MERGE] = WRITE_MERGE,
                                    [CHANGE_PUT] = WRITE_PUT, [CHANGE_DELETE] = WRITE_DELETE};
    size_t at = bytes->size;
    vel_status status = buffer_append(bytes, id.at, id.size);
    if (!status && (x->kind == CHANGE_MERGE || x->kind == CHANGE_PUT))
        status = change_body(x, bytes);
    if (status == VEL_E_TOO_LARGE)
        return vel_fail(q->error, status, 0, NULL, 0, "a job's document must be at most 16 MiB");
    if (status) return status;
    write_begin(w, q->c, q->name, engine_hash(q->e, id.at, id.size), bytes->data + at, id.size,
                kinds[x->kind], x->kind == CHANGE_MERGE ? REQUIRE_PRESENT : REQUIRE_NONE);
    w->body = w->id + id.size;
    w->body_size = (uint32_t)(bytes->size - at - id.size);
    w->expiry = x->expiry;
    w->flags = x->keeps_expiry ? WRITE_KEEP_EXPIRY : 0;
    return VEL_OK;
}
