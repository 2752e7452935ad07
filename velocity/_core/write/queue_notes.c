/* queue_notes.c: see queue_notes.h. */
#include "write/queue_notes.h"

#include "db/yield.h"
#include "index/index.h"
#include "value/value_key.h"

#define NOTE_DELAY ((int64_t)2000000)  /* ns */

static bool id_begins(const vel_write *w, const char *prefix) {
    return w->id_size >= strlen(prefix) && !memcmp(w->id, prefix, strlen(prefix));
}

/* A write can block a job without changing its entry, and a replica must not miss that. */
static void note_key(vel_collection *c, const write_plan *p) {
    job_view job;
    uint8_t few[INDEX_KEY_MAX];
    vel_buffer key;
    job_view_open(&job, &c->queue->names, c->names, p->record.body, p->record.body_size);
    value_parts text = job_value(&job, JOB_KEY);
    buffer_borrow(&key, few, sizeof few);
    if (text.kind == KIND_STRING && job_int(&job, JOB_DUE) == DUE_BLOCKED &&
        !value_key_text(KEY_STRING, text.data, text.size, sizeof few, &key))
        queue_note_push(c->queue, (queue_note){NOTE_KEY, key.data, key.size});
    buffer_free(&key);
}

static void note_write(vel_engine *e, const vel_write *w, const write_plan *p) {
    vel_collection *c = w->collection;
    job_view job;
    if (e->options.deterministic && c->queue->key_index && !p->deletes) note_key(c, p);
    if (id_begins(w, RESERVED_ID)) {
        c->queue->has_rules = false;
        if (id_begins(w, RESERVED_ID "paused/")) waiters_wake_all(e, c);
        else waiters_lower_due(e, c, 0);
        return;
    }
    bool keeps_expiry = p->record.expiry && p->old.expiry && !e->options.deterministic;
    if (p->deletes || !(keeps_expiry || c->waiters.first)) return;
    job_view_open(&job, &c->queue->names, c->names, p->record.body, p->record.body_size);
    if (keeps_expiry && job_has(&job, JOB_CLAIMS))
        queue_note_push(c->queue, (queue_note){NOTE_ID, w->id, w->id_size});
    waiters_notify(e, c, &job);
}

void queues_note_batch(vel_engine *e, const vel_write *writes, const write_plan *plans,
                       size_t count) {
    engine_requires_lock(e);
    const index_batch *b = e->index_batch;
    for (size_t i = 0; i < count; i++) {
        yield_step(e, "notes");
        if (plans[i].writes && writes[i].collection->queue) note_write(e, &writes[i], &plans[i]);
    }
    for (size_t i = b->count; i--;) {  /* so that the first key is on top */
        const index_change *x = &b->changes[i];
        vel_collection *c = x->index->collection;
        if (!c->queue) continue;
        if (c->queue->key_index != x->index && c->queue->slot_index != x->index) continue;
        const uint8_t *key = b->bytes.data + x->at;
        queue_note_push(c->queue, (queue_note){NOTE_KEY, key, value_key_size(key, x->size)});
        /* A queue's own call follows up sooner, and then the timer wakes once for many. */
        if (c->waiters.first) waiters_lower_due(e, c, engine_now(e) + NOTE_DELAY);
    }
}
