/* replay.c: see replay.h. */
#include "replay/replay.h"

#include "db/batch_seq.h"
#include "db/block.h"
#include "db/catalog.h"
#include "index/index.h"
#include "keydir/prune.h"
#include "keydir/publish.h"
#include "replay/entries.h"
#include "replay/tail.h"
#include "snapshot/retention.h"
#include "value/name_define.h"
#include "value/unknown_tags.h"
#include "write/ids.h"

/* The change of one document. */
typedef struct {
    vel_engine *e;
    vel_write write;
    write_plan plan;
    const uint8_t *before;    /* the previous record; NULL: there is none */
    vel_error *error;
} replayed;

/* Find the current document, in memory or on disk. */
static vel_status find_before(replayed *x) {
    vel_engine *e = x->e;
    const vel_write *w = &x->write;
    vel_found found;
    e->scratch.size = 0;
    vel_status status =
        engine_find(e, w->collection, w->hash, w->id, w->id_size, false, &found, x->error);
    if (status || !found.ref) return status;
    x->before = found.record ? found.record : e->scratch.data + found.scratch_at;
    x->plan.stored_stamp = record_stamp(x->before);
    x->plan.old =
        (vel_published){found.ref, record_size(x->before), record_expiry(x->before)};
    return VEL_OK;
}

static index_body body_of(const uint8_t *record) {
    vel_record r;
    if (!record) return (index_body){0};
    record_read(record, &r);
    return (index_body){r.body, r.body_size};
}

static vel_status plan_indexes(replayed *x) {
    const vel_write *w = &x->write;
    const vel_record *r = &x->plan.record;
    index_body after = {r->body, r->body_size};
    index_write change = {.collection = w->collection, .hash = w->hash, .id = w->id,
                          .id_size = w->id_size, .before = body_of(x->before),
                          .after = x->plan.deletes ? (index_body){0} : after,
                          .in_table = x->before != NULL, .committed = true,
                          .block = x->plan.old.ref};
    vel_status status = index_plan(x->e, &change, 0, false, x->error);
    return status ? status : index_reserve(x->e);
}

/* Reserve resources, so that publish cannot fail. */
static vel_status reserve(replayed *x) {
    vel_engine *e = x->e;
    vel_collection *c = x->write.collection;
    vel_status status = c->indexes ? REJECT_UNKNOWN_TAGS(plan_indexes(x), x->error) : VEL_OK;
    if (!status) status = ids_fault_in(e, &x->write, &x->plan, false, x->error);
    if (status || x->plan.deletes) return status;
    if (x->plan.record.expiry) {
        reap_prune(e, c);
        status = expiry_reserve(&e->expiry, c->expiry, 1);
    }
    if (!status) status = slab_alloc(&e->slab, sizeof(uint64_t), &x->plan.ref);
    if (status || x->before) return status;
    status = table_reserve(&c->table, &x->write.hash, 1);
    if (!status) status = ids_reserve(e, &x->write, &x->plan, 1);
    if (status) slab_free(&e->slab, x->plan.ref);
    return status;
}

static void publish(replayed *x) {
    vel_engine *e = x->e;
    vel_collection *c = x->write.collection;
    const write_plan *p = &x->plan;
    vel_published with = {p->ref, p->record.size, p->record.expiry};
    if (retention_is_on(c)) plan_retain(e, &x->write, p);
    stamp_note(&e->stamps, p->record.modified);
    if (e->index_batch->count) (void)index_publish(e, 0);  /* never rolled back */
    if (p->deletes) publish_delete(e, c, x->write.hash, &p->old);
    else publish_put(e, c, x->write.hash, &p->old, &with);
    ids_publish(&x->write, p, x->before != NULL);
    if (p->old.ref) epoch_retire(&e->limbo, &e->slab, p->old.ref);
}

static vel_status replay_document(vel_engine *e, uint64_t address, vel_collection *c,
                                  const segment_op *op, vel_error *error) {
    replayed x = {.e = e, .error = error};
    vel_record *r = &x.plan.record;
    record_read(op->payload, r);
    x.plan.writes = true;
    x.plan.deletes = op->kind == OP_DELETE;
    write_begin(&x.write, c, NULL, engine_hash(e, r->id, r->id_size), r->id, r->id_size,
                x.plan.deletes ? WRITE_DELETE : WRITE_PUT, REQUIRE_NONE);
    vel_status status = find_before(&x);
    if (status || (x.plan.deletes && !x.before)) return status;
    if (vel_unlikely(e->keyspaces.tail != NULL)) {
        status =
            tail_record(e->keyspaces.tail, &x.write, x.before, x.plan.deletes ? NULL : op->payload);
        if (status) return status;
    }
    if (!(status = reserve(&x))) {
        uint64_t header = block_header_make(address, r->size, r->expiry != 0);
        if (!x.plan.deletes) store_u64(slab_at(&e->slab, x.plan.ref), header | BLOCK_COLD);
        /* A follower's last segment grows, and keydir_pointer_is_valid needs its end. */
        if (e->options.read_only && address >= e->log.next_address)
            atomic_set_relaxed(&e->log.next_address, address + 1);
        publish(&x);
    }
    if (e->index_batch->count) index_batch_clear(e->index_batch);
    return status;
}

vel_status replay_operation(vel_engine *e, uint64_t address, const segment_op *op,
                            vel_error *error) {
    engine_requires_lock(e);
    vel_collection *c = catalog_by_id(e, op->collection);
    if (!c) return op->collection < e->next_collection_id ? VEL_OK : VEL_NOT_FOUND;
    if (op->kind != OP_DEFINE) return replay_document(e, address, c, op, error);
    vel_status status = names_read_from(c->names, DEFINE_LOGGED, op->payload, op->payload_size);
    if (status == VEL_E_CORRUPT)
        return vel_fail(error, status, 0, e->directory->path, 0,
                        "collection '%s' has inconsistent field names", c->name);
    c->names_logged = names_extent(c->names);
    return status;
}

static void update_stats(vel_engine *e, vel_segment *s, const segment_op *op) {
    if (op->kind == OP_DEFINE) return;
    int64_t stamp = record_stamp(op->payload);
    if (op->kind == OP_PUT) s->put_bytes += class_size(size_class(op->size));
    else s->tombstone_bytes += op->size;
    if (stamp > s->max_stamp) s->max_stamp = stamp;
    e->stamps.last = stamp;
}

uint32_t replay_collection(const uint8_t *frame, uint32_t done) {
    segment_op op;
    uint64_t at = FRAME_HEADER_SIZE;
    op_view(frame + at, &op);
    while (done--) op_view(frame + (at += op.size), &op);
    return op.collection;
}

vel_status replay_frame(vel_engine *e, vel_segment *s, uint64_t frame_at, const uint8_t *frame,
                        uint32_t *done, vel_error *error) {
    engine_requires_lock(e);
    uint32_t count = load_u32(frame + 16);
    uint64_t at = FRAME_HEADER_SIZE;
    for (uint32_t i = 0; i < count; i++) {
        segment_op op;
        op_view(frame + at, &op);
        if (i >= *done) {
            vel_status status = replay_operation(e, log_address(s, frame_at + at), &op, error);
            if (status) return status;
            update_stats(e, s, &op);
            ++*done;
        }
        at += op.size;
    }
    return VEL_OK;
}

/* --- at open ---------------------------------------------------------------------------------- */

static vel_status replay_loaded(vel_engine *e, vel_segment *s, const uint8_t *data, uint64_t from,
                                vel_error *error) {
    uint64_t next = s->first;
    for (uint64_t at = SEGMENT_HEADER_SIZE; at < s->tail;) {
        segment_frame frame;
        const char *why = "a frame is missing";
        if (frame_read(data, s->tail, at, s->salt, &frame, &why))
            return vel_fail(error, VEL_E_CORRUPT, 0, s->path, at, "corrupt log data: %s", why);
        uint64_t op_at = at + FRAME_HEADER_SIZE;
        for (uint32_t i = 0; i < frame.count && at >= from; i++) {
            segment_op op;
            op_view(data + op_at, &op);
            op.at = op_at;
            op_at += op.size;
            uint64_t address = op_address(s->kind, s->first, &op, &next);
            if (op.kind == OP_SKIP) continue;
            update_stats(e, s, &op);
            if (op.kind == OP_PUT && !live_bitmap_has(s->bitmap, op.at)) continue;
            vel_status status = replay_operation(e, address, &op, error);
            if (status && status != VEL_NOT_FOUND) return status;  /* a dropped collection */
        }
        at += frame.length;
    }
    return VEL_OK;
}

vel_status replay_from(vel_engine *e, uint32_t position, uint64_t offset, vel_error *error) {
    engine_requires_lock(e);
    vel_buffer data = {0};
    vel_status status = VEL_OK;
    int64_t newest = e->stamps.last;
    for (uint32_t i = position; i < e->log.count && !status; i++) {
        vel_segment *s = e->log.list[i];
        uint64_t from = i == position ? offset : 0;
        if (from >= s->tail) continue;
        status = segment_load(s, &data, error);
        if (!status) status = replay_loaded(e, s, data.data, from, error);
        if (e->stamps.last > newest) newest = e->stamps.last;
    }
    batch_seq_end(e);
    e->stamps.last = newest;
    buffer_free(&data);
    return status;
}
