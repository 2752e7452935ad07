/* apply.c: the write path: plan, reserve, append to the write-ahead log (the commit point),
 * publish. Every step that can fail comes before the frame is sealed. */
#include "write/apply.h"

#include "db/block.h"
#include "db/catalog.h"
#include "db/column_memory.h"
#include "db/publication.h"
#include "db/watchers.h"
#include "db/yield.h"
#include "index/index.h"
#include "keydir/expiries.h"
#include "keydir/prune.h"
#include "snapshot/retention.h"
#include "write/cache_mode.h"
#include "write/commit.h"
#include "write/compare.h"
#include "write/defines.h"
#include "write/defragment.h"
#include "write/deterministic.h"
#include "write/disk_full.h"
#include "write/headroom.h"
#include "write/ids.h"
#include "write/lock_free.h"
#include "write/queue_notes.h"
#include "write/request_mark.h"
#include "write/slots.h"
#include "write/soft_limit.h"
#include "write/throttle.h"
#include "write/undo.h"

#define CACHED_MAX 256u  /* operations; the plans of a larger batch exceed the CPU caches */
#define STACK_PLANS 4u   /* enough for a small transaction */
#define PREFETCH_DISTANCE 8u  /* operations; used only for such batches */
#define PREFAULTED_MIN ((uint64_t)1 << 20)  /* bytes of a frame: about a millisecond of faults */
#define TOUCH_STEP 4096u      /* bytes; the smallest page size */
#define MEMORY_ROUNDS_MAX 16u  /* concurrent queries may refill the column cache */

/* --- reserving -------------------------------------------------------------------------------- */

/* The functions on a batch take its `count` as an argument and are inlined, so that the compiler
 * generates two versions: a general one, and one without loops for a single operation. Functions
 * that are not inlined get no pointer to the batch, so that it can stay in registers. */
typedef struct {
    vel_engine *e;
    vel_write *writes;
    write_plan *plans;
    uint64_t frame_size;   /* bytes, header included; 0: nothing to log */
    uint32_t op_count;
    uint32_t write_count;  /* of these, the puts and deletes */
    uint64_t seq;          /* once it is committed */
    int64_t newest;        /* its highest timestamp, once its records are written */
    bool indexed;          /* the batch changes an index */
    bool headroom;         /* this attempt may use the headroom */
} batch;

static vel_status charge_names_to_headroom(vel_engine *e, vel_collection *c) {
    e->slab.overdraws =
        headroom_allows(e, c, (int64_t)(names_memory(c->names) - c->names_charged));
    vel_status status = catalog_charge_names(e, c);
    e->slab.overdraws = false;
    return status;
}

/* Add the collection's new field names to `defines`, if the write may need them. */
VEL_INLINE vel_status define_new_names(batch *b, size_t i, vel_buffer *defines) {
    vel_collection *c = b->writes[i].collection;
    uint32_t extent = names_extent(c->names);
    if (vel_likely(extent == c->names_logged)) return VEL_OK;
    vel_status status = catalog_charge_names(b->e, c);
    if (status && !plan_has_new_names(b->e, &b->plans[i], c)) return VEL_OK;  /* of other writes */
    if (status && b->headroom) status = charge_names_to_headroom(b->e, c);
    if (status) return status;
    if (b->e->directory) return defines_add_new(defines, c, extent);
    c->names_logged = extent;
    return VEL_OK;
}

/* Collect the field names that this batch must log, and add their operations to the frame. */
VEL_INLINE vel_status size_defines(batch *b, size_t count, vel_buffer *defines) {
    for (size_t i = 0; i < count; i++) {
        const write_plan *p = &b->plans[i];
        vel_collection *c = b->writes[i].collection;
        /* A dropped collection has no name dictionary. Deletes need no names, and must succeed at
         * the memory limit because they free memory. */
        if (!p->writes || p->deletes) continue;
        if (count > 1) yield_step(b->e, "names");
        vel_status status = define_new_names(b, i, defines);
        if (vel_unlikely(!names_all_kept(c->names)) && !status)
            status = defines_add_used(defines, c, plan_body(b->e, p), p->record.body_size);
        if (status) return status;
    }
    define_head head;
    for (size_t at = 0; at < defines->size; b->op_count++) {
        defines_next(defines, &at, &head);
        b->frame_size += op_size(head.size);
    }
    return VEL_OK;
}

VEL_INLINE vel_status alloc_block(vel_engine *e, uint64_t size, vel_ref *out) {
    vel_status status = slab_alloc(&e->slab, size, out);
    if (vel_unlikely(status)) {
        epoch_collect(&e->limbo, &e->slab);  /* reclaiming retired records may free enough */
        status = slab_alloc(&e->slab, size, out);
    }
    return status;
}

/* Block size for a record. A record that is too large for a bounded cache stays cold. */
static uint64_t block_size(const vel_engine *e, uint32_t size) {
    if (engine_evicts_to_log(e) && size > e->cache.budget / 8) return sizeof(uint64_t);
    return e->record_offset + (uint64_t)size;
}

VEL_INLINE vel_status reserve_slots(batch *b, size_t count) {
    size_t total = 0, last = 0;
    for (size_t i = 0; i < count; i++) {
        if (!plan_needs_slot(&b->plans[i])) continue;
        total++;
        last = i;
    }
    if (!total) return VEL_OK;
    if (total > 1) return slots_reserve(b->e, b->writes, b->plans, count, total);
    return table_reserve(&b->writes[last].collection->table, &b->writes[last].hash, 1);
}

/* Release the batch's reservations. Only the first `done` operations have allocated a block. */
static void release(vel_engine *e, const vel_write *writes, const write_plan *plans, size_t count,
                    size_t done) {
    for (size_t i = 0; i < done; i++)
        if (plans[i].writes && !plans[i].deletes) slab_free(&e->slab, plans[i].ref);
    for (size_t i = 0; i < count; i++) table_unreserve(&writes[i].collection->table);
    ids_release(writes, plans, count);
}

/* Reserve the pending entries in the heap of each collection. */
static vel_status reserve_expiries(vel_engine *e, const vel_write *writes, size_t count) {
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count; i++) {
        vel_expiry *x = writes[i].collection->expiry;
        if (!status && x->capacity - x->count < x->pending) {
            reap_prune(e, writes[i].collection);
            status = expiry_reserve(&e->expiry, x, x->pending);
        }
        x->pending = 0;
    }
    return status ? status : expiries_charge(e);
}

/* No thread can interleave while a frame is written, so a large batch takes the page faults of its
 * blocks and of the log before that. */
VEL_INLINE bool prefaults(const batch *b, size_t count) {
    return count > 1 && b->frame_size >= PREFAULTED_MIN && yield_is_allowed(b->e);
}

static void touch_pages(uint8_t *block, uint64_t size) {
    for (uint64_t at = 0; at < size; at += TOUCH_STEP) block[at] = 0;
}

/* Reserve blocks, slots and expiry entries. */
VEL_INLINE vel_status reserve(batch *b, size_t count) {
    vel_engine *e = b->e;
    bool expires = false;
    for (size_t i = 0; i < count; i++) {
        const write_plan *p = &b->plans[i];
        if (!p->writes) continue;
        if (count > 1) yield_step(e, "reserve");
        b->write_count++;
        b->op_count++;
        b->frame_size += op_size(p->record.size);
        if (p->deletes || !p->record.expiry) continue;
        b->writes[i].collection->expiry->pending++;
        expires = true;
    }
    vel_status status = expires ? reserve_expiries(e, b->writes, count) : VEL_OK;
    if (e->options.sync_writes) engine_undo_trim(e);
    if (!status && vel_unlikely(b->indexed)) status = index_reserve(e);
    if (!status) status = reserve_slots(b, count);
    if (!status) status = ids_reserve(e, b->writes, b->plans, count);
    if (status) return status;
    uintptr_t before = 0;
    for (size_t i = 0; i < count; i++) {
        write_plan *p = &b->plans[i];
        if (!p->writes || p->deletes) continue;
        if (count > 1) yield_step(e, "blocks");
        uint64_t size = block_size(e, p->record.size);
        status = alloc_block(e, size, &p->ref);
        if (vel_unlikely(status)) {
            release(e, b->writes, b->plans, count, i);
            return status;
        }
        if (prefaults(b, count)) touch_pages(slab_at(&e->slab, p->ref), size);
        uint32_t next = i + 1 < count ? b->plans[i + 1].record.size : 0;
        if (next) slab_prefetch(&e->slab, block_size(e, next));
        /* Blocks that were evicted together are usually contiguous. */
        uintptr_t at = (uintptr_t)slab_at(&e->slab, p->ref);
        if (count > CACHED_MAX)
            __builtin_prefetch((void *)(at + PREFETCH_DISTANCE * (at - before)), 1);
        before = at;
    }
    return VEL_OK;
}

/* The bytes of a batch's new blocks, less those of the blocks that they replace. */
static int64_t block_growth(const vel_engine *e, const write_plan *plans, size_t count) {
    int64_t growth = 0;
    for (const write_plan *p = plans; p < plans + count; p++) {
        if (!p->writes || p->deletes) continue;
        growth += (int64_t)slab_class_size(block_size(e, p->record.size));
        if (p->old.ref && !p->was_written)
            growth -= (int64_t)slab_block_size(&e->slab, p->old.ref);
    }
    return growth;
}

static void prepare_log(vel_engine *e, uint64_t frame_size) {
    vel_yielder *y = yield_suspend(e);
    log_prepare_frame(&e->log, &e->commit_lock, frame_size);
    yield_resume(e, y);
}

/* --- writing ---------------------------------------------------------------------------------- */

/* A frame being written. */
typedef struct { uint8_t *frame, *to; uint64_t checksum; } frame_writer;

static frame_writer write_defines(const vel_buffer *defines, frame_writer w, uint64_t salt) {
    define_head head;
    for (size_t at = 0; at < defines->size; w.to += op_size(head.size)) {
        const uint8_t *define = defines_next(defines, &at, &head);
        memcpy(w.to + OP_HEADER_SIZE, define, head.size);
        op_seal(w.to, OP_DEFINE, head.collection->id, head.size, salt);
        w.checksum = frame_seal_add(w.checksum, load_u64(w.to));
    }
    return w;
}

/* Write an operation to the log and to its block. It is built on the stack, which is in the CPU
 * cache, and then copied: a checksum computed in place would stall on cache misses. */
VEL_INLINE void write_operation(vel_engine *e, const vel_write *write, write_plan *p,
                                frame_writer *w) {
    uint8_t stack[512];
    vel_segment *s = e->log.active;
    const vel_record *r = &p->record;
    uint32_t size = op_size(r->size);
    uint8_t *rest = size - 8 <= sizeof stack ? stack : w->to + 8;
    store_u64(rest + size - 16, 0);  /* zero the padding first: masking it later would stall */
    record_write(r, rest + 8);
    uint64_t head = op_seal_rest(rest, p->deletes ? OP_DELETE : OP_PUT, write->collection->id,
                                 r->size, s->salt);
    store_u64(w->to, head);
    if (rest == stack) memcpy(w->to + 8, stack, size - 8);
    w->checksum = frame_seal_add(w->checksum, head);
    p->address = log_address(s, s->tail + (uint64_t)(w->to - w->frame));
    w->to += size;
    if (p->deletes) {
        s->tombstone_bytes += size;
        return;
    }
    uint8_t *block = slab_at(&e->slab, p->ref);
    uint64_t header = block_header_make(p->address, r->size, r->expiry != 0);
    s->put_bytes += block_bytes(header);
    bool cold = engine_evicts(e) &&
                slab_block_size(&e->slab, p->ref) < e->record_offset + (uint64_t)r->size;
    store_u64(block, cold ? header | BLOCK_COLD : header);
    if (!cold) memcpy(block + e->record_offset, rest + 8, r->size);
}

VEL_INLINE void write_block(vel_engine *e, const write_plan *p) {
    uint8_t *block = slab_at(&e->slab, p->ref);
    if (vel_unlikely(e->record_offset)) store_u64(block, 0);
    record_write(&p->record, block + e->record_offset);
}

/* Fill the blocks and, if there is a log, the frame. The caller commits the frame with log_end. */
VEL_INLINE void write_records(batch *b, size_t count, uint8_t *frame, const vel_buffer *defines,
                              plan_delay delay) {
    vel_engine *e = b->e;
    vel_segment *s = e->log.active;
    frame_writer w = {0};
    if (frame) {
        w.frame = frame;
        w.to = frame + FRAME_HEADER_SIZE;
        uint64_t seq = e->log.seq + 1;
        w.checksum = frame_seal_begin(frame, seq, b->op_count, log_lag(&e->log, seq), s->salt);
        if (defines->size) w = write_defines(defines, w, s->salt);
    }
    for (size_t i = 0; i < count; i++) {
        write_plan *p = &b->plans[i];
        if (!p->writes) continue;
        if (delay.ns) plan_add_delay(&b->writes[i], p, delay);
        p->record.body = plan_body(e, p);
        if (frame) write_operation(e, &b->writes[i], p, &w);
        else if (!p->deletes) write_block(e, p);
        if (p->record.modified > b->newest) b->newest = p->record.modified;
    }
    if (!frame) return;
    if (b->newest > s->max_stamp) s->max_stamp = b->newest;
    mark_write(e->log.seq + 1);
    frame_seal_end(frame, (uint32_t)b->frame_size, w.checksum);
}

/* Roll back a frame whose mapped write failed, and release the reservations. */
static void roll_back(batch *b, size_t count) {
    vel_engine *e = b->e;
    vel_segment *s = e->log.active;
    for (size_t i = 0; i < count; i++) {
        const write_plan *p = &b->plans[i];
        uint64_t size = p->writes ? op_size(p->record.size) : 0;
        if (p->deletes) s->tombstone_bytes -= size;
        else s->put_bytes -= class_size(size_class((uint32_t)size));
    }
    release(e, b->writes, b->plans, count, count);
}

static void prefetch_published(const vel_engine *e, const vel_write *w, const write_plan *p) {
    if (!p->writes) return;
    publish_prefetch(e, w->collection, w->hash);
    if (!p->deletes) __builtin_prefetch(slab_at(&e->slab, p->ref));
    if (p->old.ref) __builtin_prefetch(slab_at(&e->slab, p->old.ref));
}

/* The `outcome` of a vel_overlay, whose context is the plans. */
static uint64_t planned_outcome(const void *context, size_t i) {
    const write_plan *plans = context, *p = &plans[i];
    while (!p->writes && p->previous) p = &plans[p->previous - 1];
    return !p->writes ? OVERLAY_UNWRITTEN : p->deletes ? 0 : p->ref;
}

VEL_INLINE void publish_operations(batch *b, size_t count) {
    vel_engine *e = b->e;
    epoch_group replaced;
    replaced.count = 0;
    uint64_t undo_at = e->undo_count;
    if (e->options.sync_writes) e->undo_count += b->write_count;
    for (size_t i = 0; i < count; i++) {
        if (count > 1) yield_step(e, "publish");
        write_plan *p = &b->plans[i];
        vel_collection *c = b->writes[i].collection;
        vel_published old = p->old;
        if (count > CACHED_MAX && i + PREFETCH_DISTANCE < count)
            prefetch_published(e, &b->writes[i + PREFETCH_DISTANCE], p + PREFETCH_DISTANCE);
        if (p->previous) {
            const write_plan *before = &b->plans[p->previous - 1];
            old = (vel_published){before->ref, before->record.size, before->record.expiry};
        }
        if (!p->writes) { p->ref = old.ref; continue; }
        uint64_t hash = b->writes[i].hash;
        if (retention_is_on(c)) plan_retain(e, &b->writes[i], p);
        index_undo *indexes = NULL;
        if (vel_unlikely(b->indexed)) indexes = index_publish(e, i);
        vel_published with = {p->ref, p->record.size, p->record.expiry};
        if (p->deletes) p->ref = 0;
        if (!p->deletes) {
            publish_put(e, c, hash, &old, &with);
        } else if (old.ref) {
            publish_delete(e, c, hash, &old);
            if (b->writes[i].flags & WRITE_AUTOMATIC) collection_note_automatic(c);
        }
        if (!p->deletes || old.ref) changed_ids_record(&e->changed_ids, &b->writes[i]);
        ids_publish(&b->writes[i], p, old.ref != 0);
        if (e->options.sync_writes)
            e->undo[undo_at++] =
                (vel_undo){c, hash, b->seq, p->address, old.ref, old.size,
                           p->deletes ? 0 : with.size, old.expiry, p->deletes ? 0 : with.expiry,
                           indexes};
        else if (old.ref && count == 1) epoch_retire(&e->limbo, &e->slab, old.ref);
        else if (old.ref) epoch_group_add(&replaced, &e->limbo, &e->slab, old.ref);
    }
    if (count > 1) epoch_retire_group(&e->limbo, &e->slab, &replaced);
}

VEL_INLINE void publish(batch *b, size_t count, const batch_index *index) {
    const vel_overlay overlay = {index, count, planned_outcome, b->plans};
    bool is_one = count == 1 || b->op_count == 1;
    for (size_t i = 0; i < count; i++)
        if (count == 1 || b->plans[i].writes) batch_seq_begin(b->e, b->writes[i].collection);
    publication_begin(b->e, is_one ? NULL : &overlay);
    if (b->newest > b->e->stamps.last) b->e->stamps.last = b->newest;
    stamp_note(&b->e->stamps, b->newest);
    publish_operations(b, count);
    publication_end(b->e, !is_one);
    if (retention_uses_memory(b->e)) retention_enforce(b->e);
}

/* Whether the batch only deletes. Such a batch helps to free a full disk. */
VEL_INLINE bool only_deletes(const batch *b, size_t count) {
    bool only = true;
    for (size_t i = 0; i < count && only; i++) only = !b->plans[i].writes || b->plans[i].deletes;
    return only;
}

static void note_watched(const batch *b, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (b->plans[i].writes) watchers_note(b->e, b->writes[i].collection, b->e->log.seq + 1);
}

/* Add the batch to the change ring: in memory-only mode, while the feed has a reader. */
static void fill_ring(const batch *b, size_t count) {
    vel_engine *e = b->e;
    for (size_t i = 0; i < count; i++) {
        const write_plan *p = &b->plans[i];
        if (p->writes && !ring_add(&e->ring, b->seq, (uint32_t)i, b->writes[i].collection,
                                   &p->record, p->deletes))
            return;
    }
}

VEL_INLINE bool writes_to_queue(const vel_write *writes, const write_plan *plans, size_t count) {
    bool any = false;
    for (size_t i = 0; i < count && !any; i++) any = plans[i].writes && writes[i].collection->queue;
    return vel_unlikely(any);
}

/* Whether a batch of one operation suggests that the next can commit without the lock. */
VEL_INLINE bool resembles_lock_free(const batch *b) {
    return b->plans->old.ref && !b->plans->record.expiry && !b->indexed &&
           lock_free_accepts(b->writes);
}

/* Reserve the undo entries and the space in the log. The batch must not yield again until it
 * publishes, because another would take them. */
VEL_INLINE vel_status begin_frame(batch *b, size_t count, int flags, uint8_t **frame,
                                  vel_outcome *outcome, vel_error *error) {
    vel_engine *e = b->e;
    bool nonblock = flags & APPLY_NONBLOCK;
    if (count > 1 && yield_has_suspended(e) && atomic_get_acquire(&e->log.failed))
        return log_refuse(&e->log, error);
    vel_status status = e->options.sync_writes ? engine_undo_reserve(e, b->write_count) : VEL_OK;
    if (status) return status;
    e->log.reserve_use = disk_full_reserve_use(e, only_deletes(b, count), flags);
    e->log.frame_floor = vel_unlikely(atomic_get_relaxed(&e->log.floor))
                             ? disk_full_floor(e, b->writes, count, e->log.reserve_use) : 0;
    status = log_begin(&e->log, b->frame_size, nonblock, frame, error);
    if (status || !throttle_is_on(e) || flags & APPLY_NO_WAIT) return status;
    return throttle_charge(e, b->frame_size, nonblock, &outcome->delay);
}

VEL_INLINE vel_status apply_locked(vel_engine *e, vel_write *writes, write_plan *plans,
                                   size_t count, batch_index *index, int64_t now, int flags,
                                   int headroom, vel_outcome *outcome, vel_error *error) {
    vel_status status = plan_batch(e, writes, plans, count, index, now, flags, outcome, error);
    if (status) return status;
    bool writes_any = false;
    for (size_t i = 0; i < count && !writes_any; i++) writes_any = plans[i].writes;
    if (!writes_any) return VEL_OK;

    batch b = {.e = e, .writes = writes, .plans = plans, .frame_size = FRAME_HEADER_SIZE,
               .indexed = e->index_batch->count > 0, .headroom = headroom};
    vel_buffer defines = {0};
    uint8_t *frame = NULL;
    status = size_defines(&b, count, &defines);
    if (vel_unlikely(headroom))
        e->slab.overdraws = headroom_allows(e, headroom & APPLY_DRAINS ? writes->collection : NULL,
                                            block_growth(e, plans, count));
    if (!status) status = reserve(&b, count);
    if (vel_unlikely(headroom)) e->slab.overdraws = false;
    if (!status && e->directory) {
        if (prefaults(&b, count) && !log_has_space(&e->log, b.frame_size))
            prepare_log(e, b.frame_size);
        status = begin_frame(&b, count, flags, &frame, outcome, error);
        if (status) release(e, writes, plans, count, count);
    }
    if (!status) {
        plan_delay delay = {0};
        if (count > 1 && yield_has_suspended(e))
            delay = plan_measure_delay(e, writes, plans, count, now);
        write_records(&b, count, frame, &defines, delay);
        if (frame && (status = log_check_stored(&e->log, error))) roll_back(&b, count);
    }
    if (vel_unlikely(status)) defines_revert(&defines);
    if (!status) {
        if (vel_unlikely(watchers_exist(e))) note_watched(&b, count);
        if (frame) log_end(&e->log, b.frame_size, 1);
        else atomic_set_release(&e->log.seq, e->log.seq + 1);
        b.seq = e->log.seq;
        outcome->seq = frame ? b.seq : 0;
        if (vel_unlikely(e->ring.data)) fill_ring(&b, count);
        publish(&b, count, index);
        if (writes_to_queue(writes, plans, count)) queues_note_batch(e, writes, plans, count);
        e->write_count += b.op_count;
        e->locked_commits++;
        if (count == 1 && resembles_lock_free(&b)) lock_free_advance(e);
        else lock_free_postpone(e);
        if (e->options.bounded && frame) cache_evict(e, 0);
    }
    buffer_free(&defines);
    return status;
}

/* What has been done so that a batch can be retried. */
typedef struct {
    bool interleaved;        /* its last attempt did (db/yield.h) */
    int exclusive;           /* APPLY_EXCLUSIVE, once interleaving has failed */
    bool rebuilt;            /* its last attempt rebuilt the trees (keyspaces_repair) */
    uint8_t headroom;        /* its flags for the headroom, once no more memory can be freed */
    bool defragmented;       /* see defragment_once */
    uint8_t memory_rounds;
    disk_full_state disk;
} retry_state;

/* Only an exclusive batch can repair the runs or free memory. Until then, the headroom is all that
 * a job's or a lock's write can get. */
static void prepare_exclusive_retry(vel_status status, int flags, retry_state *r) {
    uint8_t headroom = status == VEL_E_MEMORY_LIMIT ? flags & (APPLY_HEADROOM | APPLY_DRAINS) : 0;
    r->headroom = r->headroom ? 0 : headroom;
    if (!r->headroom) r->exclusive = APPLY_EXCLUSIVE;
}

/* Remove the cause of a failed attempt. Returns VEL_OK only after progress that lets the next one
 * get further, and otherwise the status of the batch. */
static VEL_ONE_COPY vel_status prepare_retry(vel_engine *e, vel_status status, int flags,
                                             retry_state *r, vel_error *error) {
    bool nonblock = flags & APPLY_NONBLOCK;
    if (r->interleaved && (status == VEL_E_MEMORY_LIMIT || keyspaces_can_repair(status))) {
        prepare_exclusive_retry(status, flags, r);
        return VEL_OK;
    }
    switch (status) {
    case VEL_LOG_FULL:
        return nonblock ? VEL_BUSY : log_wait_space(&e->log, &e->commit_lock, error);
    case VEL_BUSY:
        vel_assert(nonblock != r->rebuilt);
        return r->rebuilt ? VEL_OK : status;
    case VEL_E_MEMORY_LIMIT:
        if (nonblock) return VEL_BUSY;
        if (!r->memory_rounds++) {
            engine_collect(e);
        } else if (r->memory_rounds > MEMORY_ROUNDS_MAX || !column_cache_trim(e, INT64_MAX)) {
            if (defragment_once(e, &r->defragmented)) return VEL_OK;
            if (r->headroom || !(r->headroom = flags & (APPLY_HEADROOM | APPLY_DRAINS))) break;
        }
        return VEL_OK;
    case VEL_E_IO:
        return disk_full_retry(e, flags, &r->disk, error) ? VEL_OK : status;
    default:
        break;
    }
    return status;
}

static vel_status apply_in_turn(vel_engine *e, vel_write *writes, size_t count, vel_choose choose,
                                void *context, int64_t now, int flags, vel_outcome *outcome,
                                vel_error *error) VEL_ONE_COPY;

/* A copy of the first document would keep its planned timestamp, and the headroom is granted for
 * the memory that is in use at one moment. */
VEL_INLINE bool may_yield(const vel_engine *e, size_t count, int flags, const retry_state *r) {
    return count > 1 && !(flags & (APPLY_NONBLOCK | APPLY_EXCLUSIVE | APPLY_WANT_CURRENT)) &&
           !r->headroom && !e->options.deterministic;
}

VEL_INLINE vel_status apply_chosen(vel_engine *e, vel_write *writes, size_t count,
                                   vel_choose choose, void *context, int64_t now, int flags,
                                   vel_outcome *outcome, vel_error *error) {
    outcome->seq = 0;
    outcome->delay = 0;
    outcome->unmet = UNMET_NONE;
    outcome->failed = 0;
    write_plan few[STACK_PLANS], *plans = few;
    if (count > STACK_PLANS && !(plans = malloc(count * sizeof *plans))) return VEL_E_NOMEM;
    vel_status status;
    retry_state retry = {.disk.reclaims_seen = UINT64_MAX};
    vel_yielder yielder;
    while (!(status = commit_begin(e, writes, count, flags | retry.exclusive,
                                   may_yield(e, count, flags, &retry) ? &yielder : NULL, error))) {
        int64_t rebuilt_at = e->keyspaces.rebuilt_at;
        int64_t next_expiry = engine_next_expiry(e);
        if (choose) status = choose(context, writes, error);
        if (write_locks_any(&e->write_locks) && !status &&
            write_locks_block(&e->write_locks, writes, count)) {
            commit_end(e, outcome, next_expiry);
            status = apply_in_turn(e, writes, count, choose, context, now, flags, outcome, error);
            break;
        }
        /* Inlined twice: most batches have one operation, and that version has no loops. */
        if (!status && count == 1) {
            status =
                apply_locked(e, writes, plans, 1, NULL, now, flags, retry.headroom, outcome, error);
        } else if (!status) {
            batch_index index;
            if (!(status = batch_index_open(&index, writes, count)))
                status = apply_locked(e, writes, plans, count, &index, now, flags, retry.headroom,
                                      outcome, error);
            batch_index_close(&index);
        }
        if (vel_unlikely(status)) {
            retry.interleaved = engine_is_interleaving(e);
            retry.rebuilt = e->keyspaces.rebuilt_at != rebuilt_at;
            retry.disk.size = e->log.refused_size;
            retry.disk.floor = e->log.frame_floor;
            retry.disk.borrows = e->log.reserve_use != RESERVE_UNUSED;
        }
        commit_end(e, outcome, next_expiry);
        if (vel_unlikely(outcome->delay) && !status) throttle_sleep(e, outcome->delay);
        if (vel_likely(!status) || (status = prepare_retry(e, status, flags, &retry, error))) break;
    }
    if (plans != few) free(plans);
    return status;
}

vel_status apply_batch(vel_engine *e, vel_write *w, size_t count, vel_choose choose, void *context,
                       int64_t now, int flags, vel_outcome *outcome, vel_error *error) {
    return apply_chosen(e, w, count, choose, context, now, flags, outcome, error);
}

/* Apply a batch after the write locks that exclude it. */
static vel_status apply_in_turn(vel_engine *e, vel_write *writes, size_t count, vel_choose choose,
                                void *context, int64_t now, int flags, vel_outcome *outcome,
                                vel_error *error) {
    if (flags & (APPLY_NONBLOCK | APPLY_NO_QUEUE) || !write_locks_may_wait()) return VEL_BUSY;
    vel_write_lock turn = {0};
    vel_status status = write_lock_request_shared(e, &turn, writes, count);
    if (!status) status = VEL_BUSY;
    while (status == VEL_BUSY) {
        if ((status = write_lock_wait(e, &turn, false))) continue;
        if (choose) writes->id = NULL;
        status = apply_batch(e, writes, count, choose, context, now, flags | APPLY_NO_QUEUE,
                             outcome, error);
    }
    write_lock_release(e, &turn);
    return status;
}

/* Dispatch on the kind of engine. */
vel_status engine_apply_resolved(vel_engine *e, vel_write *w, size_t count, vel_choose choose,
                                 void *context, int64_t now, int flags, vel_outcome *outcome,
                                 vel_error *error) {
    if (e->options.soft_limit && soft_limit_defragment(e, flags)) return VEL_BUSY;
    if (e->options.deterministic)
        return apply_deterministic(e, w, count, choose, context, now, flags, outcome, error);
    if (engine_is_cache(e))
        return apply_evicting(e, w, count, choose, context, now, flags, outcome, error);
    vel_status status = e->options.soft_limit ? soft_limit_check_batch(e, w, count, flags) : VEL_OK;
    return status ? status : apply_batch(e, w, count, choose, context, now, flags, outcome, error);
}

vel_status engine_apply(vel_engine *e, vel_write *writes, size_t count, int64_t now, int flags,
                        vel_outcome *outcome, vel_error *error) {
    if (lock_free_is_due(e) && count == 1 && lock_free_accepts(writes)) {
        vel_status status = lock_free_apply(e, writes, now, flags, outcome);
        if (vel_likely(status != VEL_END)) return status;
    }
    if ((flags & APPLY_WANT_CURRENT) && count == 1) {
        comparison result = compare_unlocked(e, writes, flags, outcome);
        if (result == COMPARISON_FAILS) return VEL_MISMATCH;
        if (result == COMPARISON_HOLDS) flags |= APPLY_COMPARED;
    }
    if (vel_unlikely(e->options.deterministic || e->options.soft_limit || engine_is_cache(e)))
        return engine_apply_resolved(e, writes, count, NULL, NULL, now, flags, outcome, error);
    return apply_chosen(e, writes, count, NULL, NULL, now, flags, outcome, error);
}

vel_status engine_apply_chosen(vel_engine *e, vel_write *write, vel_choose choose, void *context,
                               int64_t now, int flags, vel_outcome *outcome, vel_error *error) {
    write->id = NULL;
    return engine_apply_resolved(e, write, 1, choose, context, now, flags, outcome, error);
}
