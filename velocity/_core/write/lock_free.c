/* lock_free.c: the steps of a commit. See lock_free.h. */
#include "write/lock_free_state.h"

#include "db/block.h"
#include "db/publication.h"
#include "log/faults.h"
#include "value/name_use.h"
#include "write/batch_plan.h"
#include "write/compare.h"
#include "write/conditions.h"
#include "write/request_mark.h"

#define DECISIONS_MAX 64u  /* lost to other documents, before the attempt is repeated */
#define ATTEMPTS_MAX 16u   /* then the locked path guarantees progress */
#define SCRATCH_STACK 1024u  /* bytes */
#define FRAME_WORDS ((FRAME_HEADER_SIZE + OP_HEADER_SIZE + LOCK_FREE_RECORD_MAX) / 8)

static bool pauses;  /* atomic */

void lock_free_pauses_set(bool on) { atomic_set_relaxed(&pauses, on); }

VEL_INLINE void pause_after(const char *step) {
    if (vel_unlikely(atomic_get_relaxed(&pauses))) (void)pause_point(PAUSE_LOCK_FREE, step);
}

VEL_INLINE uint32_t frame_size(uint32_t record_size) {
    return FRAME_HEADER_SIZE + op_size(record_size);
}

/* --- finishing -------------------------------------------------------------------------------- */

VEL_INLINE void store_frame(const vel_engine *e, const log_window *window, const commit *d) {
    uint64_t words[FRAME_WORDS];
    uint8_t *frame = (uint8_t *)words, *op = frame + FRAME_HEADER_SIZE;
    const uint8_t *record = block_record(e, slab_at(&e->slab, d->block));
    uint32_t size = frame_size(record_size(record));
    words[size / 8 - 1] = 0;
    memcpy(op + OP_HEADER_SIZE, record, record_size(record));
    uint64_t op_head = op_seal_rest(op + 8, OP_PUT, d->c->id, record_size(record), window->salt);
    store_u64(op, op_head);
    uint64_t checksum = frame_seal_begin(frame, d->after.seq, 1, (uint32_t)d->lag, window->salt);
    frame_seal_end(frame, size, frame_seal_add(checksum, op_head));
    uint8_t *to = window->map + d->after.tail - size;
    shared_store(to + 8, frame + 8, size - 8);
    pause_after("body");
    atomic_set_release((shared_word *)(void *)to, load_u64(frame));  /* the length */
}

/* Store the frame, and return the descriptor's state with the verdict, or a later one. */
VEL_INLINE uint64_t reach_verdict(const vel_engine *e, const log_window *window, const commit *d,
                                  commit *shared) {
    uint64_t state = d->state;
    if (head_number(state) != DECIDED) return state;
    store_frame(e, window, d);
    pause_after("frame");
    bool stored = !mapped_lost(window->map) && fence_is_current(e->directory);
    uint64_t verdict = head_make(head_turn(state), stored ? STORED : ABORTED);
    return atomic_swap(&shared->state, &state, verdict) ? verdict : state;
}

/* A swap that fails only reads, so it does not race with a plain read under commit_lock. But
 * ThreadSanitizer counts it as a write. There the swaps take turns, so that none fails. The turns
 * are relaxed, and hide no race. */
#ifdef __SANITIZE_THREAD__
static bool turn_taken;
#define take_turn() do {} while (__atomic_exchange_n(&turn_taken, true, __ATOMIC_RELAXED))
#define end_turn() atomic_set_relaxed(&turn_taken, false)
#else
#define take_turn()
#define end_turn()
#endif

/* One step of a publication, unless another thread has taken it. */
VEL_INLINE void advance(uint64_t *word, uint64_t from, uint64_t to) {
    take_turn();
    if (atomic_get_acquire(word) == from) (void)atomic_swap(word, &from, to);
    end_turn();
}

VEL_INLINE void publish(const commit *d) {
    advance(&d->c->batch_seq.value, d->batch_seq, d->batch_seq + 1);
    pause_after("begin");
    advance(d->slot, table_slot_value(d->hash, d->old), table_slot_value(d->hash, d->block));
    pause_after("slot");
    advance(&d->c->change_count, d->changes, d->changes + 1);
    pause_after("count");
    advance(&d->c->batch_seq.value, d->batch_seq + 1, d->batch_seq + 2);
}

/* `d` is a valid copy of `shared`. Returns false if the commit is aborted. */
VEL_INLINE bool finish(const vel_engine *e, const log_window *window, const commit *d,
                       commit *shared) {
    if (window->map) {
        uint64_t turn = head_turn(d->state), state = reach_verdict(e, window, d, shared);
        pause_after("verdict");
        if (state != head_make(turn, STORED)) return state != head_make(turn, ABORTED);
    }
    publish(d);
    return true;
}

bool lock_free_help(lock_free *f, const log_window *window, uint64_t head, bool is_removed) {
    commit d, *shared = commit_at(f, head);
    if (!shared) return true;
    shared_load(&d, shared, sizeof d);
    d.state = atomic_get_acquire(&shared->state);
    if (!is_removed && atomic_get_relaxed(&f->head) != head) return true;
    if (head_number(d.state) == FINISHED) return true;
    pause_after("help");
    return finish(f->e, window, &d, shared);
}

/* --- one write -------------------------------------------------------------------------------- */

typedef enum {
    COMMITTED,
    MISMATCHED,
    DECLINED,    /* it is left to the locked path */
    UNQUALIFIED, /* likewise, after work that similar writes should not repeat */
    RACED,       /* the document or the opening has changed */
    UNPREPARED   /* it needs lock_free_prepare */
} attempt_result;

typedef struct {
    vel_engine *e;
    lock_free *f;
    vel_write *w;
    int64_t now;
    vel_outcome *outcome;
    lock_free_needs needs;
    bool restocks;        /* it has committed, and its lane needs lock_free_prepare */
    /* Of the current attempt: */
    uint64_t opening;
    log_window window;
    commit d;
    write_plan plan;
} writer;

/* Find the document's block and slot. Returns its record, or NULL if it is not in memory. */
VEL_INLINE const uint8_t *find(writer *x) {
    const vel_write *w = x->w;
    table_probe probe;
    uint32_t position;
    table_probe_begin(&w->collection->table, w->hash, &probe);
    while ((x->d.old = table_probe_next(&probe, &position))) {
        const uint8_t *block = slab_at(&x->e->slab, x->d.old);
        if (block_is_cold(x->e, block)) break;
        if (!record_has_id(block_record(x->e, block), w->id, w->id_size)) continue;
        x->d.slot = (uint64_t *)(uintptr_t)&probe.slots[position];
        return block_record(x->e, block);
    }
    return NULL;
}

static void note_unkept(void *any, uint32_t number) { *(bool *)any = true; }

/* Whether the frame needs no definitions of field names (defines.h). */
VEL_INLINE bool names_are_logged(const vel_names *names, const permit *p, const vel_record *r) {
    if (names_added(names) != p->names_added || names_extent(names) != p->names_extent)
        return false;
    bool any_unkept = false;
    if (vel_unlikely(!names_all_kept(names)))
        (void)body_visit_unkept(r->body, r->body_size, names, note_unkept, &any_unkept);
    return !any_unkept;
}

VEL_INLINE bool changes_index(const writer *x, const permit *p, index_body before) {
    if (index_mask_is_empty(&p->indexed)) return false;
    index_body given = {x->w->body, x->w->body_size};
    if (x->w->kind == WRITE_MERGE && !index_mask_any_in(&p->indexed, given)) return false;
    return index_mask_differs(&p->indexed, before,
                              (index_body){x->plan.record.body, x->plan.record.body_size});
}

/* Place the write after the commit `last`. Returns false if the locked path must do that. */
VEL_INLINE bool place_after(writer *x, log_state last, uint8_t *block) {
    vel_engine *e = x->e;
    commit *d = &x->d;
    int64_t stamp = stamp_after(last.stamp, x->now, (uint8_t)x->window.phase);
    uint64_t tail = x->window.map ? last.tail + frame_size(x->plan.record.size) : 0;
    if (tail > x->window.ready || stamp <= x->plan.record.created ||
        stamp - x->now > STAMP_AHEAD_MAX)
        return false;
    d->after = (log_state){last.seq + 1, tail, stamp};
    d->batch_seq = collection_batch_seq(d->c);
    d->changes = collection_changes(d->c);
    record_set_stamp(block + e->record_offset, stamp);
    if (!x->window.map) return true;
    uint64_t address = x->window.first + (last.tail + FRAME_HEADER_SIZE) / 8;
    store_u64(block, block_header_make(address, x->plan.record.size, false));
    d->lag = log_lag(&e->log, d->after.seq);
    return fence_is_current(e->directory);
}

/* Steps 2 and 3, with the descriptor `shared`, which has this number. */
VEL_INLINE attempt_result decide(writer *x, commit *shared, uint32_t number) {
    lock_free *f = x->f;
    commit *d = &x->d;
    for (uint32_t i = 0; i < DECISIONS_MAX; i++) {
        uint64_t head = d->previous = atomic_get_acquire(&f->head), turn = head_turn(head);
        if (head == HEAD_CLOSED || seqlock_read(&f->opening) != x->opening) break;
        const commit *before = commit_at(f, head);
        if (!before) continue;
        if (atomic_get_acquire(&before->state) != head_make(turn, FINISHED) &&
            !lock_free_help(f, &x->window, head, false))
            return DECLINED;
        if (table_slot_ref(atomic_get_acquire(d->slot)) != d->old) break;
        log_state last;
        shared_load(&last, &before->after, sizeof last);
        if (!place_after(x, last, slab_at(&x->e->slab, d->block))) return DECLINED;
        d->state = head_make(turn + 1, DECIDED);
        shared_store(shared, d, sizeof *d);
        pause_after("place");
        if (atomic_swap(&f->head, &head, head_make(turn + 1, number))) return COMMITTED;
    }
    return RACED;
}

VEL_INLINE void report_commit(writer *x, const uint8_t *record) {
    vel_outcome *out = x->outcome;
    out->seq = x->window.map ? x->d.after.seq : 0;
    out->delay = 0;
    out->failed = 0;
    out->unmet = UNMET_NONE;
    if (!(x->needs.flags & APPLY_WANT_CURRENT)) return;
    memcpy(out->current.data, record, x->plan.record.size);
    out->current.size = x->plan.record.size;
}

/* Commit the planned record with the stock of the lane that the writer has taken. */
VEL_INLINE attempt_result commit_with(writer *x, lane_stock *stock) {
    vel_engine *e = x->e;
    commit *d = &x->d;
    if (!stock || stock->committed - stock->retired == RING_SIZE) return UNPREPARED;
    block_stock *blocks = &stock->blocks[slab_class_of(x->needs.block_size)];
    if (!blocks->count) return UNPREPARED;
    d->block = stock_pop(&e->slab, blocks);
    uint8_t *record = slab_at(&e->slab, d->block) + e->record_offset;
    record_write(&x->plan.record, record);
    pause_after("build");
    uint32_t position = stock->committed % RING_SIZE;
    commit *shared = &stock->ring[position];
    attempt_result result = decide(x, shared, x->needs.lane * RING_SIZE + position);
    if (result != COMMITTED) {
        stock_push(&e->slab, blocks, d->block);
        return result;
    }
    stock->committed++;
    pause_after("decide");
    if (!finish(e, &x->window, d, shared)) return DECLINED;
    atomic_set_release(&shared->state, head_make(head_turn(d->state), FINISHED));
    pause_after("finish");
    report_commit(x, record);
    x->restocks = stock_is_low(blocks) || stock->committed - stock->retired > SETTLE_EVERY;
    return COMMITTED;
}

/* Turn the planned record into the document's next version, and commit it. */
VEL_INLINE attempt_result plan_and_commit(writer *x, lane *l, vel_buffer *scratch) {
    vel_record *r = &x->plan.record;
    permit p;
    const permit *granted = permit_place(x->f, x->d.c, x->opening);
    if (!granted || atomic_get_acquire(&granted->opening) != x->opening) return UNPREPARED;
    shared_load(&p, granted, sizeof p);
    shared_load(&x->window, &x->f->window, sizeof x->window);
    if (atomic_get_seq(&x->f->opening.value) != x->opening) return RACED;  /* see await_writers */
    if (p.c != x->d.c) return UNPREPARED;  /* another collection has just taken the free place */
    index_body before = {r->body, r->body_size};
    if (!plan_overwrite(x->e, x->w, p.schema, x->now, &x->plan, scratch) ||
        r->size > LOCK_FREE_RECORD_MAX || changes_index(x, &p, before))
        return UNQUALIFIED;
    if (!names_are_logged(x->d.c->names, &p, r)) return UNQUALIFIED;
    if (x->needs.flags & APPLY_WANT_CURRENT && buffer_reserve(&x->outcome->current, r->size))
        return DECLINED;
    x->needs.block_size = x->e->record_offset + r->size;
    return commit_with(x, atomic_get_relaxed(&l->stock));
}

/* Take a lane, preferably the writer's own. Returns NULL if all are taken. */
VEL_INLINE lane *take_lane(writer *x) {
    for (uint32_t i = 0; i < THREAD_STRIPES; i++) {
        lane *l = &x->f->lanes[x->needs.lane];
        if (lane_try(l)) return l;
        x->needs.lane = (x->needs.lane + 1) % THREAD_STRIPES;
    }
    return NULL;
}

/* Requires: pinned. */
VEL_INLINE attempt_result attempt(writer *x) {
    vel_engine *e = x->e;
    vel_write *w = x->w;
    vel_collection *c = w->collection;
    x->opening = seqlock_read(&x->f->opening);
    if (engine_usable(e) || atomic_get_relaxed(&e->log.failed) || collection_gone(c, w->name) ||
        overlay_may_have(e, c))
        return DECLINED;
    const uint8_t *record = find(x);
    if (!record || record_flags(record) & RECORD_EXPIRY) return DECLINED;
    record_read(record, &x->plan.record);
    if (x->needs.flags & APPLY_WANT_CURRENT) {
        comparison result = compare_record(w, record, x->outcome);
        if (result != COMPARISON_HOLDS) return result == COMPARISON_FAILS ? MISMATCHED : DECLINED;
    } else if (conditions_unmet(w, record_state(&x->plan.record))) {
        return DECLINED;
    }
    if (record_size(record) > LOCK_FREE_RECORD_MAX || w->body_size > LOCK_FREE_RECORD_MAX ||
        changed_ids_are_wanted(&e->changed_ids, c, x->now) || mark_is_entered())
        return UNQUALIFIED;
    if (x->opening % 2) return UNPREPARED;
    lane *l = take_lane(x);
    if (!l) return DECLINED;
    uint8_t stack[SCRATCH_STACK];
    vel_buffer scratch;
    buffer_borrow(&scratch, stack, sizeof stack);
    attempt_result result = plan_and_commit(x, l, &scratch);
    lane_leave(l);
    buffer_free(&scratch);
    return result;
}

/* With the GIL, writers rarely overlap, so they share one stock. */
VEL_INLINE uint32_t preferred_lane(void) {
#ifdef VEL_FREE_THREADED
    return thread_stripe();
#else
    return 0;
#endif
}

vel_status lock_free_apply(vel_engine *e, vel_write *w, int64_t now, int flags,
                           vel_outcome *outcome) {
    writer x;  /* not cleared, as in write_begin */
    x.e = e, x.f = e->lock_free, x.w = w, x.now = now, x.outcome = outcome;
    x.needs = (lock_free_needs){w->collection, preferred_lane(), 0, flags};
    x.d.c = w->collection, x.d.hash = w->hash, x.d.lag = 0;
    x.restocks = false;
    /* A pause releases the GIL, so its slot must not be the one that is pinned. */
    bool attached = flags & APPLY_HAS_GIL && !atomic_get_relaxed(&pauses);
    for (uint32_t i = 0; i < ATTEMPTS_MAX; i++) {
        epoch_slot *pin = epoch_enter(attached);
        attempt_result result = attempt(&x);
        epoch_leave(pin, attached);
        if (vel_unlikely(x.restocks)) (void)lock_free_prepare(x.f, x.needs);
        if (vel_likely(result == COMMITTED)) return VEL_OK;
        if (result == MISMATCHED) return VEL_MISMATCH;
        if (result == UNQUALIFIED) lock_free_postpone(e);
        if (result != RACED && !(result == UNPREPARED && lock_free_prepare(x.f, x.needs))) break;
    }
    return VEL_END;
}
