/* batch_plan.c: plans a batch before anything is changed: finds the documents, checks the
 * preconditions and lays out the new records. Later operations of a batch see earlier ones through
 * `previous`. */
#include "write/batch_plan.h"

#include "base/limits.h"
#include "db/rules.h"
#include "db/yield.h"
#include "index/index.h"
#include "keydir/partition.h"
#include "keydir/read.h"
#include "snapshot/retention.h"
#include "value/checksum.h"
#include "value/edit.h"
#include "write/conditions.h"
#include "write/ids.h"
#include "write/size_limit.h"

#define PREFETCH_GROUP 4u  /* operations whose slots, then records, are prefetched together */
#define PUBLISHED_BYTES 128u  /* of an operation in the write buffer, the tables and the trees */

/* Whether an operation has brought the record of the cold block at which a probe has stopped. */
static bool is_known(const vel_write *w, table_probe rest) {
    uint32_t position;
    return w && w->require == REQUIRE_KNOWN && w->expected_version == w->collection->change_count &&
           !table_probe_next(&rest, &position);  /* no other block can be the document's */
}

/* engine_find, inlined because every write calls it. `w` may be NULL. */
VEL_INLINE vel_status find(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                           size_t id_size, const vel_write *w, bool nonblock, vel_found *out,
                           vel_error *error) {
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    *out = (vel_found){0};
    if (vel_unlikely(partition_is_nonresident(c, hash))) {
        vel_status status = partitions_fault_in(e, c, hash, nonblock, error);
        if (status) return status;
    }
    table_probe_begin(&c->table, hash, &probe);
    while ((ref = table_probe_next(&probe, &position))) {
        const uint8_t *block = slab_at(&e->slab, ref);
        if (vel_likely(!block_is_cold(e, block))) {
            const uint8_t *record = block_record(e, block);
            if (!record_has_id(record, id, id_size)) continue;
            *out = (vel_found){ref, record, 0};
            return VEL_OK;
        }
        if (is_known(w, probe)) {
            *out = (vel_found){ref, w->expected, 0};
            return VEL_OK;
        }
        if (nonblock) return VEL_BUSY;
        size_t at;
        vel_status status = engine_read_address(e, block_header(block), &e->scratch, &at, error);
        if (status) return status;
        if (!record_has_id(e->scratch.data + at, id, id_size)) continue;
        *out = (vel_found){ref, NULL, at};
        return VEL_OK;
    }
    return VEL_OK;
}

vel_status engine_find(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                       size_t id_size, bool nonblock, vel_found *out, vel_error *error) {
    engine_requires_lock(e);
    return find(e, c, hash, id, id_size, NULL, nonblock, out, error);
}

/* --- one operation ---------------------------------------------------------------------------- */

/* The fields to write: the caller's, or a copy in scratch if the schema converts them. */
typedef struct {
    size_t at;                 /* offset + 1 in scratch; 0: use `body` */
    const uint8_t *body;
    uint32_t size;
} given_fields;

typedef struct {
    vel_engine *e;
    vel_write *writes;
    write_plan *plans;
    int64_t now, stamp;     /* stamp: the last commit timestamp assigned in this batch */
    int64_t step;           /* added for each new timestamp */
    bool nonblock;
    vel_outcome *outcome;
    vel_error *error;
    bool collision;         /* of the current operation, as in batch_match */
    given_fields merged;    /* fields that the current operation merges; size 0: not a merge */
    vel_buffer *scratch;
    vel_rules *rules;       /* of the current operation's collection */
} planner;

VEL_INLINE const uint8_t *planned_body(const planner *b, const write_plan *p) {
    return plan_body_in(b->scratch, p);
}

/* Initialize a plan to "no document, no write". Skips the members that plan_put sets. */
VEL_INLINE void plan_begin(write_plan *p) {
    p->record.size = 0;
    p->record.flags = 0;
    p->record.expiry = 0;
    p->body_at = 0;
    p->ref = 0;
    p->old = (vel_published){0};
    p->old_stamp = p->stored_stamp = 0;
    p->address = 0;
    p->previous = 0;
    p->was_written = p->writes = p->deletes = p->present = false;
}

/* Fill p with the document as it is before the operation. */
VEL_INLINE vel_status load_current(planner *b, const vel_write *w, write_plan *p) {
    if (p->previous) {
        uint32_t previous = p->previous;
        *p = b->plans[previous - 1];
        p->previous = previous;
        p->was_written |= p->writes;
        p->writes = p->deletes = false;
        return VEL_OK;
    }
    vel_found found;
    vel_status status = find(b->e, w->collection, w->hash, w->id, w->id_size, w, b->nonblock,
                             &found, b->error);
    if (status || !found.ref) return status;
    const uint8_t *record = found.record ? found.record : b->scratch->data + found.scratch_at;
    record_read(record, &p->record);
    p->record.id = w->id;  /* the same bytes, at a stable address */
    if (!found.record) p->body_at = found.scratch_at + (size_t)(p->record.body - record) + 1;
    p->present = !p->record.expiry || p->record.expiry > b->now;
    p->old = (vel_published){found.ref, p->record.size, p->record.expiry};
    p->stored_stamp = p->record.modified;
    p->old_stamp = p->present ? p->record.modified : 0;
    return VEL_OK;
}

VEL_INLINE document_state planned_state(const planner *b, const write_plan *p) {
    if (!p->present) return (document_state){.stamp = p->old_stamp};
    return (document_state){true, p->old_stamp, p->record.version, planned_body(b, p),
                            p->record.body_size};
}

VEL_INLINE vel_unmet unmet_condition(planner *b, const vel_write *w, const write_plan *p,
                                     int flags) {
    if ((w->flags & WRITE_IF_EXPIRY) && (!p->old.ref || p->record.expiry != w->expected_stamp))
        return UNMET_SAME;
    if ((flags & APPLY_COMPARED) && p->present && p->old_stamp == b->outcome->compared.stamp &&
        p->record.version == b->outcome->compared.version)
        return UNMET_NONE;
    return conditions_unmet(w, planned_state(b, p));
}

static const uint8_t *given_body(const planner *b, const given_fields *given) {
    return given->at ? b->scratch->data + given->at - 1 : given->body;
}

/* Merge fields into p's body, in scratch. */
static vel_status plan_merge(planner *b, const given_fields *w, write_plan *p) {
    vel_buffer *scratch = b->scratch;
    /* Reserve first: the old body may itself be in scratch, which must not move during a merge. */
    vel_status status = buffer_reserve(scratch, (size_t)p->record.body_size + w->size + 64);
    if (status) return status;
    size_t at = scratch->size;
    status = body_merge(planned_body(b, p), p->record.body_size, given_body(b, w), w->size,
                        scratch);
    if (status == VEL_E_TOO_LARGE)
        return vel_fail(b->error, status, 0, NULL, 0,
                        "the updated document must be at most 16 MiB. Split it into smaller "
                        "documents");
    if (status == VEL_E_CORRUPT)
        return vel_fail(b->error, status, 0, b->e->options.data_dir, 0,
                        "a document is corrupt");
    if (status) return status;
    p->body_at = at + 1;
    p->record.body_size = (uint32_t)(scratch->size - at);
    return VEL_OK;
}

/* Validate fields against the collection's schema, and convert them to their stored form. */
static vel_status validate_fields(planner *b, int mode, given_fields *fields) {
    const vel_schema *schema = b->rules->schema;
    size_t at = b->scratch->size;
    if (!schema) return VEL_OK;
    vel_status status =
        schema_fit(schema, fields->body, fields->size, mode, b->scratch, b->error);
    if (status != VEL_MISMATCH) return status;
    fields->at = at + 1;
    fields->size = (uint32_t)(b->scratch->size - at);
    return VEL_OK;
}

/* Convert the planned document's fields to their stored form. fields->at 0: no change needed. */
static vel_status validate_existing(planner *b, const write_plan *p, int mode,
                                    given_fields *fields) {
    const vel_schema *schema = b->rules ? b->rules->schema : NULL;
    vel_buffer filled = {0};
    *fields = (given_fields){0};
    if (!schema) return VEL_OK;
    vel_status status =
        schema_fit(schema, planned_body(b, p), p->record.body_size, mode, &filled, b->error);
    if (status == VEL_MISMATCH && !(status = buffer_reserve(b->scratch, filled.size))) {
        fields->at = b->scratch->size + 1;
        fields->size = (uint32_t)filled.size;
        memcpy(b->scratch->data + fields->at - 1, filled.data, filled.size);
        b->scratch->size += filled.size;
    }
    buffer_free(&filled);
    return status;
}

/* Submit p's body to a change of the schema that is in progress. */
VEL_INLINE vel_status check_next_schema(planner *b, const vel_write *w, const write_plan *p) {
    if (vel_likely(!b->rules || !b->rules->next)) return VEL_OK;
    return rules_check_next(b->rules, w->id, w->id_size, planned_body(b, p), p->record.body_size,
                            b->error);
}

/* Turn p, which has its new body, into the next version of the document. */
VEL_INLINE vel_status plan_version(planner *b, vel_write *w, write_plan *p) {
    vel_record *r = &p->record;
    vel_status status = check_next_schema(b, w, p);
    if (status) return status;
    r->modified = b->stamp += b->step;
    /* The creation time may come from a clock that was ahead: clamp it. */
    if (!p->present || r->created > r->modified) r->created = r->modified;
    r->version = p->present ? r->version + 1 : 1;
    if (!(p->present && (w->flags & WRITE_KEEP_EXPIRY) && !w->expiry)) r->expiry = w->expiry;
    r->id = w->id;
    r->id_size = (uint16_t)w->id_size;
    r->flags = 0;
    record_measure(r);
    p->writes = p->present = true;
    w->version = r->version;
    return VEL_OK;
}

VEL_INLINE vel_status plan_put(planner *b, vel_write *w, write_plan *p) {
    vel_record *r = &p->record;
    vel_rules *rules = b->rules;
    given_fields fields = {0, w->body, w->body_size};
    bool merges = w->kind == WRITE_MERGE && p->present;
    vel_status status = VEL_OK;
    if (w->kind == WRITE_FILL) {
        if (!p->present) return VEL_OK;
        if ((status = validate_existing(b, p, SCHEMA_FILL, &fields)) || !fields.at)
            return status;
    } else if (vel_unlikely(rules != NULL)) {
        int mode = merges ? SCHEMA_PARTIAL
                   : w->flags & WRITE_NO_DEFAULTS ? SCHEMA_FULL : SCHEMA_FILL;
        if ((status = validate_fields(b, mode, &fields))) return status;
    }
    if (merges) {
        if ((status = plan_merge(b, &fields, p))) return status;
        b->merged = fields;
    } else {
        p->body_at = fields.at;
        r->body = fields.body;
        r->body_size = fields.size;
    }
    return plan_version(b, w, p);
}

/* Apply an edit program to p's body, in scratch. A result that violates the schema is declined too,
 * because the general path validates only the assigned fields of some updates. */
static VEL_ONE_COPY vel_status plan_edit(planner *b, vel_write *w, write_plan *p) {
    vel_buffer *scratch = b->scratch;
    vel_record *r = &p->record;
    given_fields converted = {0};
    size_t at = scratch->size;
    /* Reserve first: the old body may itself be in scratch. */
    vel_status status = p->present ? buffer_reserve(scratch, r->body_size) : VEL_MISMATCH;
    if (!status)
        status = body_edit(planned_body(b, p), r->body_size, w->body, w->body_size,
                           w->collection->names, b->now, scratch);
    if (!status) {
        p->body_at = at + 1;
        r->body_size = (uint32_t)(scratch->size - at);
        if (b->rules) status = validate_existing(b, p, SCHEMA_FULL, &converted);
    }
    if (status == VEL_E_NOMEM) return status;
    if (status) {
        b->outcome->unmet = UNMET_EDIT;
        b->outcome->current.size = 0;
        return VEL_MISMATCH;
    }
    if (converted.at) {
        p->body_at = converted.at;
        r->body_size = converted.size;
    }
    return plan_version(b, w, p);
}

/* Skips the current schema: this database or another one has accepted the record before. */
static vel_status plan_record(planner *b, vel_write *w, write_plan *p) {
    vel_record *r = &p->record;
    record_read(w->body, r);
    if (w->flags & WRITE_NEW_STAMP) {
        r->modified = b->stamp += b->step;
        if (r->created > r->modified) r->created = r->modified;
        record_measure(r);
    }
    p->body_at = 0;
    p->writes = p->present = true;
    w->version = p->record.version;
    return check_next_schema(b, w, p);
}

static void plan_delete(planner *b, vel_write *w, write_plan *p) {
    bool in_table = p->previous ? !(b->plans[p->previous - 1].deletes ||
                                    !b->plans[p->previous - 1].record.size)
                                : p->old.ref != 0;
    if (!in_table) return;
    vel_record *r = &p->record;
    r->modified = r->created = b->stamp += b->step;
    if (w->existed) r->expiry = 0;  /* an expired document keeps it, as the reason for the feed */
    r->id = w->id;
    r->id_size = (uint16_t)w->id_size;
    r->body_size = 0;
    p->body_at = 0;
    r->flags = RECORD_TOMBSTONE;
    record_measure(r);
    p->writes = p->deletes = true;
    p->present = false;
}

/* Copy the document as planned into the outcome. */
static vel_status copy_current(planner *b, const write_plan *p) {
    vel_buffer *out = &b->outcome->current;
    out->size = 0;
    if (!p->present) return VEL_OK;
    vel_record r = p->record;
    r.body = planned_body(b, p);
    vel_status status = buffer_reserve(out, r.size);
    if (status) return status;
    record_write(&r, out->data);
    out->size = r.size;
    return VEL_OK;
}

/* The body that is, or will be, in the hash table. */
static index_body stored_body(const planner *b, const write_plan *p) {
    if (!p->record.size || (p->record.flags & RECORD_TOMBSTONE)) return (index_body){0};
    return (index_body){planned_body(b, p), p->record.body_size};
}

/* Plan the operation's index changes. `before`: the plan as load_current left it. */
static vel_status plan_indexes(planner *b, size_t i, const write_plan *before) {
    const vel_write *w = &b->writes[i];
    const write_plan *p = &b->plans[i];
    if (!p->writes) return VEL_OK;
    index_body changes = {b->merged.size ? given_body(b, &b->merged) : NULL, b->merged.size};
    index_write x = {w->collection, (uint32_t)i, w->hash, w->id, w->id_size,
                     stored_body(b, before), stored_body(b, p), changes, !before->present,
                     p->was_written, before->old.ref != 0, b->collision, false, false,
                     p->was_written ? 0 : before->old.ref};
    return index_plan(b->e, &x, b->now, b->nonblock, b->error);
}

VEL_INLINE vel_status plan_change(planner *b, vel_write *w, write_plan *p) {
    if (w->kind == WRITE_PUT || w->kind == WRITE_MERGE || w->kind == WRITE_FILL)
        return plan_put(b, w, p);
    if (w->kind == WRITE_EDIT) return plan_edit(b, w, p);
    if (w->kind == WRITE_RECORD) return plan_record(b, w, p);
    if (w->kind == WRITE_DELETE) plan_delete(b, w, p);
    else if (w->kind == WRITE_CHECK && p->present) w->version = p->record.version;
    return VEL_OK;
}

/* The checksum of the record that is, or will be, in the hash table; 0 if there is none. */
static uint64_t stored_checksum(const planner *b, const vel_write *w, const write_plan *p) {
    vel_record r = p->record;
    if (!r.size || (r.flags & RECORD_TOMBSTONE)) return 0;
    r.body = planned_body(b, p);
    return record_checksum(&r, w->collection->names);
}

/* plan_change for a collection that has indexes, or in a deterministic engine (step 0). */
static VEL_ONE_COPY vel_status plan_derived_change(planner *b, size_t i, vel_write *w,
                                                   write_plan *p) {
    write_plan before = *p;
    b->merged.size = 0;
    vel_status status = plan_change(b, w, p);
    if (!status && w->collection->tracked && p->writes)
        w->checksum_change = stored_checksum(b, w, p) - stored_checksum(b, w, &before);
    return status || !w->collection->indexes ? status : plan_indexes(b, i, &before);
}

/* Whether a WRITE_UNCHANGED fails. An expiry is a change before the removal that counts it, except
 * in a deterministic engine (step 0), whose results must not depend on its expiry heap. */
static bool has_changed(const planner *b, const vel_write *w) {
    const vel_collection *c = w->collection;
    uint64_t since = (uint64_t)w->expected_stamp;
    if (w->require == REQUIRE_UNWRITTEN) return collection_written(c, since);
    return c->change_count != since || (b->step && collection_is_due(c, b->now));
}

VEL_INLINE vel_status plan_one(planner *b, size_t i, int flags) {
    vel_write *w = &b->writes[i];
    write_plan *p = &b->plans[i];
    w->version = 0;
    w->existed = 0;
    b->rules = w->collection->rules;
    vel_status status = VEL_OK;
    vel_unmet unmet = UNMET_NONE;
    if (collection_gone(w->collection, w->name)) {
        unmet = UNMET_DROPPED;
    } else if (w->kind == WRITE_UNCHANGED) {
        if (has_changed(b, w)) unmet = UNMET_UNCHANGED;
    } else {
        if ((status = load_current(b, w, p))) return status;
        if ((status = ids_fault_in(b->e, w, p, b->nonblock, b->error))) return status;
        w->existed = p->present;
        unmet = unmet_condition(b, w, p, flags);
    }
    if (unmet) {
        if (conditions_met_unknown_tag(w, planned_state(b, p), unmet))
            return unknown_tag_error(b->error);
        bool optional = w->require == REQUIRE_PRESENT_OR_SKIP || w->require == REQUIRE_KNOWN;
        bool skip = optional && unmet == UNMET_SAME && !p->present;
        if (skip || (w->flags & WRITE_AUTOMATIC)) return VEL_OK;
        b->outcome->unmet = unmet;
        if ((flags & APPLY_WANT_CURRENT) && (status = copy_current(b, p))) return status;
        return VEL_MISMATCH;
    }
    if (vel_likely(!w->collection->indexes && b->step)) status = plan_change(b, w, p);
    else status = plan_derived_change(b, i, w, p);
    if (!status && i == 0 && (flags & APPLY_WANT_CURRENT)) status = copy_current(b, p);
    return status;
}

/* Prefetch the slots, or the records they point to, for PREFETCH_GROUP operations starting at
 * `from`. A tight loop lets the CPU overlap the page table walks. The group is small because the
 * CPU drops some prefetches of a long series. */
static void prefetch_slots(const vel_engine *e, const vel_write *writes, size_t from,
                           size_t count) {
    size_t end = from + PREFETCH_GROUP < count ? from + PREFETCH_GROUP : count;
    for (size_t i = from; i < end; i++) {
        const vel_collection *c = writes[i].collection;
        if (!c->dropped) publish_prefetch(e, c, writes[i].hash);
    }
}
static void prefetch_records(const vel_engine *e, const vel_write *writes, size_t from,
                             size_t count) {
    size_t end = from + PREFETCH_GROUP < count ? from + PREFETCH_GROUP : count;
    for (size_t i = from; i < end; i++) {
        const vel_collection *c = writes[i].collection;
        table_probe probe;
        uint32_t position;
        if (c->dropped) continue;
        table_probe_begin(&c->table, writes[i].hash, &probe);
        vel_ref ref = table_probe_next(&probe, &position);
        if (ref) __builtin_prefetch(slab_at(&e->slab, ref));
        else table_prefetch_counts(&c->table, writes[i].hash);
        if (ref) __builtin_prefetch(slab_at(&e->slab, ref) + 64);  /* the id may extend that far */
    }
}
/* Prefetch slots two groups ahead and records one group ahead, so that they arrive in time. */
static void prefetch_ahead(const vel_engine *e, const vel_write *writes, size_t i, size_t count) {
    if (i % PREFETCH_GROUP) return;
    if (i == 0) {
        prefetch_slots(e, writes, 0, count);
        prefetch_slots(e, writes, PREFETCH_GROUP, count);
        prefetch_records(e, writes, 0, count);
    }
    prefetch_slots(e, writes, i + 2 * PREFETCH_GROUP, count);
    prefetch_records(e, writes, i + PREFETCH_GROUP, count);
}

/* Add a planned operation to the bytes of its batch, and check them against the budget. */
static vel_status hold_plan(const write_plan *p, uint64_t *held) {
    if (!p->writes) return VEL_OK;
    bool is_first = !*held;
    *held += p->deletes ? plan_memory(0, 0) : plan_memory(p->old.size, p->record.size);
    return is_first ? VEL_OK : limits_hold(*held);
}

/* Add operation i to the bytes that committing its batch will allocate, and check that the
 * container has them, in addition to what the plans have taken. */
static vel_status fit_plan(const planner *b, size_t i, uint64_t *more) {
    const write_plan *p = &b->plans[i];
    if (p->writes) *more += PUBLISHED_BYTES + (p->deletes ? 0 : slab_class_size(p->record.size));
    return limits_fit(b->e->scratch.size + i * sizeof *p, *more);
}

/* Whether the defaults of a schema that is being checked (ddl/evolve.h) may not fit a record. */
static bool outgrows_next(const planner *b, const vel_collection *c, vel_record r) {
    vel_buffer filled = {0};
    vel_error ignored;
    vel_status status =
        schema_fit(c->rules->next, r.body, r.body_size, SCHEMA_FILL, &filled, &ignored);
    r.body = filled.data;
    r.body_size = (uint32_t)filled.size;
    if (status == VEL_MISMATCH) status = size_limit_check(b->e, c, &r, 1, &(uint64_t){0}, &ignored);
    buffer_free(&filled);
    return status && status != VEL_E_SCHEMA;
}

static VEL_ONE_COPY vel_status limit_plan(const planner *b, size_t i, size_t count,
                                          uint64_t *total) {
    const write_plan *p = &b->plans[i];
    if (!p->writes) return VEL_OK;
    vel_record r = p->record;
    r.body = planned_body(b, p);
    const vel_collection *c = b->writes[i].collection;
    if (!p->deletes && c->rules && c->rules->next && outgrows_next(b, c, r))
        c->rules->suspects_complete = false;  /* the check starts again, and finds it */
    return size_limit_check(b->e, c, &r, count, total, b->error);
}

VEL_INLINE vel_status plan_all(planner *b, batch_index *index, size_t count, int flags) {
    vel_status status = VEL_OK;
    uint64_t held = 0, more = 0, portable = 0;
    bool is_limited = size_limit_applies(b->e) && !(flags & APPLY_ACCEPTED);
    for (size_t i = 0; !status && i < count; i++) {
        if (count > 1) yield_step(b->e, "plan");
        plan_begin(&b->plans[i]);
        if (count > 1 && b->writes[i].kind != WRITE_UNCHANGED) {
            batch_match found = batch_index_add(index, i);
            b->plans[i].previous = found.last;
            b->collision = found.collision;
        }
        b->outcome->failed = i;
        if (count > 1 && batch_index_is_large(index) && i + 2 * PREFETCH_GROUP < count)
            batch_index_prefetch(index, &b->writes[i + 2 * PREFETCH_GROUP]);
        if (count > 1) prefetch_ahead(b->e, b->writes, i, count);
        size_t scratch_size = b->e->scratch.size;
        status = plan_one(b, i, flags);
        if (vel_unlikely(is_limited) && !status) status = limit_plan(b, i, count, &portable);
        if (count > 1 && flags & APPLY_BUDGETED && !status) status = hold_plan(&b->plans[i], &held);
        if (count > 1 && flags & APPLY_FITTED && !status) status = fit_plan(b, i, &more);
        /* A delete no longer needs the cold record that it has read. */
        if (count > 1 && b->plans[i].deletes) b->e->scratch.size = scratch_size;
        if (count > 1 && flags & APPLY_SEQUENTIAL) b->stamp = ++b->now;
    }
    return status;
}

static int64_t stamp_step(const vel_engine *e) {
    return e->options.deterministic ? 0 : e->options.monotonic_stamps ? 1 : STAMP_STEP;
}

vel_status plan_batch(vel_engine *e, vel_write *writes, write_plan *plans, size_t count,
                      batch_index *index, int64_t now, int flags, vel_outcome *outcome,
                      vel_error *error) {
    engine_requires_lock(e);
    /* A deterministic engine uses the replicated log's time unchanged for the whole batch. */
    int64_t step = stamp_step(e);
    int64_t before = !step ? now : stamp_before(e, &e->stamps, now, step);
    planner b =
        {e,       writes, plans, now,   before, step, (flags & APPLY_NONBLOCK) != 0,
         outcome, error,  false, {0},   &e->scratch, NULL};
    e->scratch.size = 0;
    vel_assert(!e->index_batch->count);
    return count == 1 ? plan_all(&b, NULL, 1, flags) : plan_all(&b, index, count, flags);
}

bool plan_overwrite(vel_engine *e, vel_write *w, vel_schema *schema, int64_t now, write_plan *p,
                    vel_buffer *scratch) {
    vel_rules rules = {.schema = schema};
    vel_outcome declined;
    planner b;  /* not cleared, which is slow: the other members are for batches */
    b.e = e, b.now = now, b.stamp = INT64_MAX, b.step = 0, b.outcome = &declined, b.error = NULL;
    b.scratch = scratch, b.rules = schema ? &rules : NULL;
    p->body_at = 0;
    p->present = true;
    if (w->kind == WRITE_EDIT ? plan_edit(&b, w, p) : plan_put(&b, w, p)) return false;
    p->record.body = planned_body(&b, p);
    w->existed = true;
    return true;
}

plan_delay plan_measure_delay(vel_engine *e, const vel_write *writes, const write_plan *plans,
                              size_t count, int64_t now) {
    engine_requires_lock(e);
    size_t i = 0;
    while (i < count && !plan_is_stamped(&writes[i], &plans[i])) i++;
    if (i == count) return (plan_delay){0};
    int64_t step = stamp_step(e), first = plans[i].record.modified;
    int64_t delay = stamp_before(e, &e->stamps, now, step) + step - first;
    return (plan_delay){first, delay > 0 ? delay : 0};
}

bool plan_has_new_names(const vel_engine *e, const write_plan *p, const vel_collection *c) {
    engine_requires_lock(e);
    size_t where;
    const char *why;
    if (body_validate(plan_body(e, p), p->record.body_size, c->names_logged, &where, &why))
        return true;
    return where && names_sealed(c->names);  /* an inline name needs the seal */
}

void plan_retain(vel_engine *e, const vel_write *w, const write_plan *p) {
    engine_requires_lock(e);
    retained_change change = {.old = p->was_written ? 0 : p->old.ref, .old_stamp = p->stored_stamp,
                              .new_stamp = p->deletes ? INT64_MAX : p->record.modified};
    retention_add(e, w, change);
}
