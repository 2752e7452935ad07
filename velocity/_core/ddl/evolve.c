/* evolve.c: see evolve.h. */
#include "ddl/evolve.h"

#include "base/step_work.h"
#include "db/engine.h"
#include "db/rules.h"
#include "keydir/read.h"
#include "scan/scan.h"
#include "value/schema.h"
#include "write/batch_plan.h"
#include "write/size_limit.h"

#define REPORTED_MAX 5   /* documents listed in a report */
#define FOUND_MAX 64     /* invalid documents after which a scan stops */
#define FILL_BATCH 64
#define CHECKS_PER_DOCUMENT 4u  /* checks that cost as much as indexing a document */
#define ROUNDS_MAX 16    /* full scans while writers keep changing documents */

vel_status evolve_begin(vel_engine *e, vel_collection *c, vel_schema *next) {
    vel_status status = VEL_OK;
    commit_lock_take(&e->commit_lock);
    if (!c->rules) c->rules = calloc(1, sizeof *c->rules);
    if (!c->rules) {
        status = VEL_E_NOMEM;
    } else if (c->rules->evolving) {
        status = VEL_BUSY;
    } else {
        c->rules->evolving = true;
        c->rules->both = false;
        c->rules->next = next;
        next = NULL;
    }
    commit_lock_release(&e->commit_lock);
    schema_free(next);
    return status;
}

void evolve_end(vel_engine *e, vel_collection *c, bool take) {
    commit_lock_take(&e->commit_lock);
    vel_rules *r = c->rules;
    vel_schema *old = take ? r->schema : r->next;
    if (take) r->schema = r->next;
    r->next = NULL;
    r->evolving = r->both = false;
    buffer_free(&r->suspects);
    commit_lock_release(&e->commit_lock);
    rules_retire_schema(e, old);
}

/* --- validating documents --------------------------------------------------------------------- */

struct evolve_checker {
    vel_engine *e;
    vel_collection *c;
    const vel_schema *next;
    vel_index *const *indexes;
    size_t index_count;
    vel_buffer stored;       /* a body in its stored form */
    index_keys keys;
    vel_buffer ids;          /* in the format of vel_rules.suspects */
    size_t count;
    vel_walk walk;
    int rounds;              /* the walks that have begun */
    bool walking;
    uint64_t documents, bytes;  /* that were examined */
    vel_error *error;
};
typedef evolve_checker search;

/* VEL_E_SCHEMA: the body violates `next`, or an index or size_limit.h would reject its stored
 * form. */
static vel_status validate(search *s, const vel_record *r, vel_error *error) {
    s->stored.size = 0;
    vel_status status = schema_fit(s->next, r->body, r->body_size, SCHEMA_FILL, &s->stored, error);
    if (size_limit_applies(s->e) && status == VEL_MISMATCH) {
        vel_record filled = {.body = s->stored.data, .body_size = (uint32_t)s->stored.size};
        if (size_limit_check(s->e, s->c, &filled, 1, &(uint64_t){0}, error)) return VEL_E_SCHEMA;
    }
    if (size_limit_applies(s->e) && status == VEL_E_TOO_LARGE) return VEL_E_SCHEMA;
    if (status != VEL_MISMATCH) return status;
    status = VEL_OK;
    for (size_t i = 0; i < s->index_count && !status; i++)
        status = index_keys_of(s->indexes[i], s->stored.data, s->stored.size, &s->keys, error);
    return status == VEL_E_UNINDEXABLE ? VEL_E_SCHEMA : status;
}

/* Append u16 size, bytes. */
static vel_status put_text(vel_buffer *out, const void *bytes, size_t size) {
    vel_status status = buffer_reserve(out, size + 2);
    if (status) return status;
    store_u16(out->data + out->size, (uint16_t)size);
    memcpy(out->data + out->size + 2, bytes, size);
    out->size += size + 2;
    return VEL_OK;
}

static vel_status visit_check(void *context, vel_engine *e, const uint8_t *record) {
    search *s = context;
    vel_record r;
    record_read(record, &r);
    s->documents++;
    s->bytes += r.body_size;
    vel_status status = validate(s, &r, s->error);
    if (status != VEL_E_SCHEMA) return status;
    if ((status = put_text(&s->ids, r.id, r.id_size))) return status;
    return ++s->count < FOUND_MAX ? VEL_OK : VEL_END;
}

static bool is_reported(const vel_buffer *report, const uint8_t *id, size_t size) {
    for (size_t at = 0; at < report->size;) {
        size_t length = load_u16(report->data + at);
        if (length == size && !memcmp(report->data + at + 2, id, size)) return true;
        at += 2 + length;
        at += 2 + load_u16(report->data + at);
    }
    return false;
}

/* Add a document to the report if it still violates `next`. Requires commit_lock. */
static vel_status report_one(vel_engine *e, vel_collection *c, search *s, const uint8_t *id,
                             size_t size, vel_buffer *report, size_t *reported) {
    engine_requires_lock(e);
    vel_found found;
    vel_record r;
    vel_error violation;
    e->scratch.size = 0;
    vel_status status = engine_find(e, c, engine_hash(e, id, size), id, size, false, &found,
                                    s->error);
    if (status || !found.ref) return status;
    record_read(found.record ? found.record : e->scratch.data + found.scratch_at, &r);
    if (engine_is_expired(e, r.expiry)) return VEL_OK;
    status = validate(s, &r, &violation);
    if (status != VEL_E_SCHEMA || is_reported(report, id, size)) return VEL_OK;
    status = put_text(report, id, size);
    if (!status) status = put_text(report, violation.what, strlen(violation.what));
    ++*reported;
    return status;
}

static vel_status report_all(vel_engine *e, vel_collection *c, search *s, const vel_buffer *ids,
                             vel_buffer *report, size_t *reported) {
    vel_status status = VEL_OK;
    for (size_t at = 0; at < ids->size && !status && *reported < REPORTED_MAX;) {
        size_t size = load_u16(ids->data + at);
        status = report_one(e, c, s, ids->data + at + 2, size, report, reported);
        at += 2 + size;
    }
    return status;
}

static vel_status begin_round(search *s) {
    vel_rules *r = s->c->rules;
    if (s->rounds++ == ROUNDS_MAX)
        return vel_fail(s->error, VEL_E_SCHEMA, 0, NULL, 0,
                        "cannot change the schema: documents that violate it are being written "
                        "faster than they can be checked. Try again");
    s->ids.size = s->count = 0;
    s->walk = (vel_walk){.done = !s->next};
    s->walking = !s->walk.done;
    commit_lock_take(&s->e->commit_lock);
    r->suspects.size = 0;
    r->suspects_complete = true;
    commit_lock_release(&s->e->commit_lock);
    return VEL_OK;
}

/* After a walk, recheck the invalid documents and the suspects with writers locked out. Returns
 * VEL_END if no document violates `next`, VEL_MISMATCH with a report, or VEL_OK if that is open. */
static vel_status end_round(search *s, bool enforce, vel_buffer *report) {
    vel_engine *e = s->e;
    vel_rules *r = s->c->rules;
    size_t reported = 0;
    commit_lock_take(&e->commit_lock);
    vel_status status = engine_usable(e);
    if (!status && collection_dropped(s->c)) status = VEL_NOT_FOUND;
    if (!status) status = report_all(e, s->c, s, &s->ids, report, &reported);
    if (!status) status = report_all(e, s->c, s, &r->suspects, report, &reported);
    if (!status && reported) status = VEL_MISMATCH;
    if (!status && s->count < FOUND_MAX && r->suspects_complete) {
        r->both = enforce;
        status = VEL_END;
    }
    commit_lock_release(&e->commit_lock);
    return status;
}

static vel_status check(search *s, uint64_t work, bool enforce, vel_index *const *indexes,
                        size_t count, vel_buffer *report, vel_error *error) {
    s->indexes = indexes;
    s->index_count = count;
    s->error = error;
    vel_status status = s->rounds ? VEL_OK : begin_round(s);
    while (!status && step_work(s->documents, s->bytes) / CHECKS_PER_DOCUMENT < work) {
        if (s->walking) {
            status = engine_visit_next(s->e, s->c, &s->walk, visit_check, s, error);
            s->walking = !status && !s->walk.done;
            if (status == VEL_END) status = VEL_OK;
        } else if (!(status = end_round(s, enforce, report))) {
            status = begin_round(s);
        }
    }
    return status;
}

vel_status evolve_check(evolve_checker *k, vel_index *const *indexes, size_t count,
                        vel_buffer *report, vel_error *error) {
    if (k->rounds) k->rounds = 1;  /* the result must not depend on evolve_check_some */
    return check(k, UINT64_MAX, true, indexes, count, report, error);
}

vel_status evolve_check_some(evolve_checker *k, uint64_t work, vel_index *const *indexes,
                             size_t count, vel_buffer *report, vel_error *error) {
    return check(k, work, false, indexes, count, report, error);
}

evolve_checker *evolve_checker_open(vel_engine *e, vel_collection *c) {
    search *s = malloc(sizeof *s);
    if (!s) return NULL;
    *s = (search){.e = e, .c = c, .next = c->rules->next};
    index_keys_open(&s->keys);
    return s;
}

void evolve_checker_close(evolve_checker *k) {
    if (!k) return;
    walk_close(&k->walk);
    index_keys_free(&k->keys);
    buffer_free(&k->stored);
    buffer_free(&k->ids);
    free(k);
}

/* --- rewriting documents in their stored form ------------------------------------------------- */

typedef struct {
    vel_collection *c;
    const vel_schema *schema;
    vel_buffer ids;          /* those to rewrite next: u16 size, bytes */
    vel_buffer *sizes;       /* of their stored forms, or NULL */
    vel_buffer stored;
    size_t count;
    uint64_t filled;
    vel_error *error;
} filler;

static vel_status visit_fill(void *context, vel_engine *e, const uint8_t *record) {
    filler *x = context;
    vel_record r;
    record_read(record, &r);
    vel_buffer *out = x->sizes ? &x->stored : NULL;
    x->stored.size = 0;
    vel_status status = schema_fit(x->schema, r.body, r.body_size, SCHEMA_FILL, out, x->error);
    if (status != VEL_MISMATCH) return status;
    x->count++;
    uint32_t size = (uint32_t)x->stored.size;
    if (x->sizes && (status = buffer_append(x->sizes, &size, sizeof size))) return status;
    return put_text(&x->ids, r.id, r.id_size);
}

static int compare_ids(const void *a, const void *b) {
    const vel_write *x = a, *y = b;
    return bytes_order(x->id, x->id_size, y->id, y->id_size);
}

static vel_status fill_chunk(vel_engine *e, filler *x) {
    if (!x->count) return VEL_OK;
    vel_write *writes = malloc(x->count * sizeof *writes);
    if (!writes) return VEL_E_NOMEM;
    const uint8_t *at = x->ids.data;
    for (size_t i = 0; i < x->count; i++) {
        uint16_t size = load_u16(at);
        write_begin(&writes[i], x->c, NULL, engine_hash(e, at + 2, size), at + 2, size, WRITE_FILL,
                    REQUIRE_NONE);
        writes[i].flags = WRITE_KEEP_EXPIRY;
        at += 2 + size;
    }
    if (e->options.deterministic) qsort(writes, x->count, sizeof *writes, compare_ids);
    vel_outcome outcome = {0};
    vel_status status = VEL_OK;
    /* Small batches, so that other writers are not stalled. */
    for (size_t i = 0; i < x->count && !status; i += FILL_BATCH) {
        size_t count = x->count - i < FILL_BATCH ? x->count - i : FILL_BATCH;
        status = engine_apply(e, writes + i, count, clock_wall_ns(), 0, &outcome, x->error);
        if (!status) status = engine_wait_synced(e, outcome.seq, x->error);
        for (size_t j = i; j < i + count && !status; j++) x->filled += writes[j].version != 0;
    }
    free(writes);
    x->ids.size = x->count = 0;
    return status;
}

vel_status evolve_fill(vel_engine *e, vel_collection *c, uint64_t *count, vel_error *error) {
    filler x = {.c = c, .schema = c->rules ? c->rules->schema : NULL, .error = error};
    vel_walk walk = {.done = !x.schema};
    vel_status status = VEL_OK;
    while (!status && !walk.done) {
        status = engine_visit_next(e, c, &walk, visit_fill, &x, error);
        /* The order of the walk differs between replicas, so they sort all ids first. */
        if (!status && (walk.done || !e->options.deterministic)) status = fill_chunk(e, &x);
    }
    walk_close(&walk);
    buffer_free(&x.ids);
    *count = x.filled;
    return status;
}

vel_status evolve_find_unfilled(vel_engine *e, vel_collection *c, const vel_schema *schema,
                                vel_walk *walk, vel_buffer *ids, vel_buffer *sizes,
                                vel_error *error) {
    filler x = {.c = c, .schema = schema, .ids = *ids, .sizes = sizes, .error = error};
    vel_status status = engine_visit_next(e, c, walk, visit_fill, &x, error);
    *ids = x.ids;
    buffer_free(&x.stored);
    return status;
}
