/* lock_free_gate.c: the work that needs the mutex: opening and closing the gate, settling, permits
 * and the writers' stock. See lock_free.h. */
#include "write/lock_free_state.h"

#include "base/latch.h"
#include "db/block.h"
#include "db/rules.h"
#include "db/scan_marks.h"
#include "index/index.h"
#include "keydir/evict.h"
#include "keydir/publish.h"
#include "write/commit.h"
#include "write/throttle.h"

#define STOCK_MIN 4u  /* blocks of a class */
#define STOCK_MAX (3 * SETTLE_EVERY)
#define STOCK_BYTES_MAX ((uint64_t)256 << 10)  /* of a lane; beyond it, a class gets STOCK_MIN */
#define SWEEP_COMMITS 1024u
#define SWEEP_NS ((int64_t)900000000)  /* less than the flusher's interval while it trims */

/* --- settling and closing --------------------------------------------------------------------- */

static uint16_t *successor_of(lock_free *f, uint64_t head) {
    return &f->lanes[head_number(head) / RING_SIZE].stock->next[head_number(head) % RING_SIZE];
}

/* Account for the blocks of the `count` commits that end with `last`, in their order. */
static void settle_blocks(lock_free *f, uint64_t last, uint64_t count) {
    vel_engine *e = f->e;
    uint64_t at = last;
    for (uint64_t i = 1; i < count; i++) {
        uint64_t previous = commit_at(f, at)->previous;
        *successor_of(f, previous) = (uint16_t)head_number(at);
        at = previous;
    }
    for (uint64_t i = 0; i < count; i++, at = *successor_of(f, at)) {
        const commit *d = commit_at(f, at);
        e->log.active->put_bytes += block_bytes(block_header(slab_at(&e->slab, d->block)));
        publish_account(e, d->c, d->hash, d->old, d->block);
    }
    write_buffer_publish(&e->keyspaces.write_buffer);
}

/* Do the bookkeeping of the commits up to `last`, which is finished and no longer the head. */
static void settle(lock_free *f, uint64_t last) {
    vel_engine *e = f->e;
    if (head_turn(last) <= f->settled) return;
    uint64_t count = head_turn(last) - f->settled;
    log_state after = commit_at(f, last)->after;
    if (e->directory) {
        vel_segment *s = e->log.active;
        settle_blocks(f, last, count);
        if (after.stamp > s->max_stamp) s->max_stamp = after.stamp;
        log_end(&e->log, after.tail - s->tail, count);
    } else {
        atomic_set_release(&e->log.seq, after.seq);
    }
    e->stamps.last = after.stamp;
    stamp_note(&e->stamps, after.stamp);
    e->write_count += count;
    e->lock_free_commits += count;
    f->settled = head_turn(last);
}

/* The `close` of vel_gate. */
static void close_gate(vel_gate *gate) {
    lock_free *f = (lock_free *)gate;
    uint64_t head = atomic_exchange_acq_rel(&f->head, HEAD_CLOSED);
    seqlock_begin(&f->opening);
    bool finished = lock_free_help(f, &f->window, head, true);
    if (!finished) atomic_set_relaxed(&f->e->log.active->has_failed_frame, true);
    settle(f, finished ? head : commit_at(f, head)->previous);
    f->settled = head_turn(head);
}

/* The `await_writers` of vel_gate. A writer takes its lane and then checks the opening. This does
 * the reverse, so a writer that it does not wait for finds its opening ended. */
static void await_writers(vel_gate *gate) {
    lock_free *f = (lock_free *)gate;
    __atomic_thread_fence(__ATOMIC_SEQ_CST);
    for (lane *l = f->lanes; l < f->lanes + THREAD_STRIPES; l++) {
        uint32_t uses = atomic_get_acquire(&l->uses);
        for (uint32_t i = 0; uses % 2 && atomic_get_acquire(&l->uses) == uses; i++) spin_backoff(i);
    }
}

/* --- opening ---------------------------------------------------------------------------------- */

/* Whether the locked path would do nothing for an overwrite but what finishing and settling do. */
static bool engine_qualifies(vel_engine *e) {
    if (e->has_cold || engine_evicts(e) || evict_is_due(e)) return false;
    if (e->options.bounded && !cache_has_space(e, 0)) return false;
    if (e->ring.data || write_locks_any(&e->write_locks) || !e->stamps.started) return false;
    if (!e->directory) return true;
    return e->log.active && !mapped_lost(e->log.active->map) && !e->leased && !throttle_is_on(e) &&
           !keyspaces_stall(&e->keyspaces, false) && !atomic_get_relaxed(&e->keyspaces.waiting);
}

static bool indexes_are_ready(const index_list *list) {
    for (uint32_t i = 0; list && i < list->count; i++)
        if (index_state_of(list->at[i]) != INDEX_READY || list->at[i]->pending) return false;
    return true;
}

/* Likewise, and nobody needs to hear of each change. */
static bool collection_qualifies(vel_engine *e, const vel_collection *c) {
    return !c->dropped && !c->partitions && !c->queue && !c->changed_tags && !marks_exist(c) &&
           !atomic_get_acquire(&c->views) && !(c->rules && c->rules->evolving) &&
           indexes_are_ready(c->indexes) && !changes_are_read(e, c);
}

/* Returns false if a thread has entered the publication latch. It announces the gate before it
 * loads the latch's readers, and publication_try_enter does the reverse, so one sees the other. */
static bool open_gate(lock_free *f) {
    vel_engine *e = f->e;
    vel_segment *s = e->log.active;
    if (commit_lock_gate_is_open(&e->commit_lock)) return true;
    commit_lock_set_gate_open(&e->commit_lock, true);
    if (atomic_get_seq(&e->publication.readers)) {
        commit_lock_set_gate_open(&e->commit_lock, false);
        return false;
    }
    log_window window = {.phase = e->stamps.phase};
    if (s) window = (log_window){s->map, s->first, s->salt, s->ready, e->stamps.phase};
    if (s) s->helpers = &f->gate;
    uint64_t turn = ++f->settled;
    commit start = {.state = head_make(turn, FINISHED),
                    .after = {e->log.seq, s ? s->tail : 0, e->stamps.last}};
    shared_store(&f->window, &window, sizeof window);
    shared_store(&f->start, &start, sizeof start);
    seqlock_end(&f->opening);
    atomic_set_release(&f->head, head_make(turn, START_NUMBER));
    return true;
}

/* Returns whether the collection has a permit. Requires: the gate is open. */
static bool grant_permit(lock_free *f, vel_collection *c) {
    uint64_t opening = f->opening.value;
    permit *place = permit_place(f, c, opening);
    if (place && place->opening == opening) return true;
    if (!place || !collection_qualifies(f->e, c)) return false;
    /* A name that is being added is not findable yet, so the writer that uses it counts more. */
    permit p = {.c = c, .schema = c->rules ? c->rules->schema : NULL,
                .names_added = names_findable(c->names), .names_extent = c->names_logged};
    if (names_extent(c->names) != c->names_logged) return false;
    if (c->indexes && index_mask_make(c->indexes, c->names, &p.indexed)) return false;
    shared_store(place, &p, sizeof p);
    atomic_set_release(&place->opening, opening);
    return true;
}

/* --- the stock -------------------------------------------------------------------------------- */

/* Retire the blocks that settled commits have left unused, and free their descriptors. */
static void retire_settled(lock_free *f, lane_stock *stock) {
    vel_engine *e = f->e;
    epoch_group unused;
    unused.count = 0;
    for (; stock->retired < stock->committed; stock->retired++) {
        const commit *d = &stock->ring[stock->retired % RING_SIZE];
        uint64_t state = atomic_get_relaxed(&d->state);
        if (head_turn(state) > f->settled) break;
        vel_ref ref = head_number(state) == ABORTED ? d->block : d->old;
        epoch_group_add(&unused, &e->limbo, &e->slab, ref);
    }
    epoch_retire_group(&e->limbo, &e->slab, &unused);
}

/* Return the classes that have not been used since this kind of sweep last ran, or all if `kind` is
 * 0. Returns whether any class remains. */
static bool sweep(vel_slab *slab, lane_stock *stock, uint8_t kind) {
    for (block_stock *blocks = stock->blocks; blocks < stock->blocks + STOCK_CLASSES; blocks++) {
        if (blocks->in_use & kind) {
            blocks->in_use &= ~kind;
            continue;
        }
        while (blocks->count) slab_free(slab, stock_pop(slab, blocks));
        stock->target_bytes -= (uint64_t)blocks->target * blocks->size;
        *blocks = (block_stock){0};
    }
    return stock->target_bytes;
}

/* Double the target of a class, within the limits. */
static void raise_target(lane_stock *stock, block_stock *blocks) {
    uint32_t more = blocks->target ? blocks->target : STOCK_MIN;
    if (more > STOCK_MAX - blocks->target) more = STOCK_MAX - blocks->target;
    if (blocks->target && stock->target_bytes + more * blocks->size > STOCK_BYTES_MAX) return;
    blocks->target += more;
    stock->target_bytes += more * blocks->size;
}

/* Returns whether there is a block of this size. */
static bool restock_blocks(vel_slab *slab, lane_stock *stock, uint32_t size) {
    block_stock *blocks = &stock->blocks[slab_class_of(size)];
    blocks->size = (uint16_t)slab_class_size(size);
    if (stock_is_low(blocks)) raise_target(stock, blocks);
    for (vel_ref ref; blocks->count < blocks->target && !slab_alloc(slab, size, &ref);)
        stock_push(slab, blocks, ref);
    return blocks->count;
}

/* Requires: the lane is taken. Returns false if out of memory. */
static bool restock(lock_free *f, lane *l, uint32_t block_size) {
    vel_slab *slab = &f->e->slab;
    lane_stock *stock = l->stock;
    if (!stock) {
        if (slab_alloc(slab, sizeof *stock, &l->ref)) return false;
        stock = (lane_stock *)(void *)slab_at(slab, l->ref);
        memset(stock, 0, offsetof(lane_stock, ring));
        atomic_set_release(&l->stock, stock);
    }
    retire_settled(f, stock);
    if (stock->committed - stock->swept_at >= SWEEP_COMMITS) {
        stock->swept_at = stock->committed;
        (void)sweep(slab, stock, SWEEP_BY_COMMITS);
    }
    return restock_blocks(slab, stock, block_size);
}

/* Sweep the lanes that no writer has taken, and free those that become empty. */
static void sweep_lanes(vel_engine *e, uint8_t kind) {
    engine_requires_lock(e);
    for (uint32_t i = 0; e->lock_free && i < THREAD_STRIPES; i++) {
        lane *l = &e->lock_free->lanes[i];
        if (!l->stock || !lane_try(l)) continue;
        retire_settled(e->lock_free, l->stock);
        if (!sweep(&e->slab, l->stock, kind)) {
            atomic_set_relaxed(&l->stock, NULL);
            epoch_retire(&e->limbo, &e->slab, l->ref);
        }
        lane_leave(l);
    }
}

void lock_free_drop_stock(vel_engine *e) { sweep_lanes(e, 0); }

void lock_free_trim(vel_engine *e) {
    if (!lock_free_has_stock(e)) return;
    int64_t now = clock_monotonic_ns();
    if (now - e->lock_free->swept_at < SWEEP_NS) return;
    e->lock_free->swept_at = now;
    sweep_lanes(e, SWEEP_BY_TIME);
}

bool lock_free_has_stock(const vel_engine *e) {
    engine_requires_lock(e);
    for (uint32_t i = 0; e->lock_free && i < THREAD_STRIPES; i++)
        if (e->lock_free->lanes[i].stock) return true;
    return false;
}

/* --- preparing -------------------------------------------------------------------------------- */

static uint32_t stock_request(lock_free_needs needs) {
    return needs.block_size * THREAD_STRIPES + needs.lane;
}

/* Restock a lane, unless it is taken or the size is unknown. Returns false if out of memory. */
static bool serve(lock_free *f, uint32_t request) {
    lane *l = &f->lanes[request % THREAD_STRIPES];
    uint32_t block_size = request / THREAD_STRIPES;
    if (!block_size || !lane_try(l)) return true;
    bool has_stock = restock(f, l, block_size);
    lane_leave(l);
    return has_stock;
}

static bool prepare_locked(lock_free *f, lock_free_needs needs) {
    vel_engine *e = f->e;
    if (!engine_qualifies(e) || !open_gate(f) || !grant_permit(f, needs.c)) {
        commit_lock_close_gate(&e->commit_lock);
        lock_free_postpone(e);
        return false;
    }
    uint64_t head = atomic_get_acquire(&f->head);
    if (head_turn(head) > f->settled) settle(f, commit_at(f, head)->previous);
    (void)serve(f, atomic_exchange_acq_rel(&f->wanted, 0));  /* its writer may now be idle */
    return serve(f, stock_request(needs));
}

bool lock_free_prepare(lock_free *f, lock_free_needs needs) {
    vel_engine *e = f->e;
    if (!commit_lock_try_mutex(&e->commit_lock)) {
        atomic_set_relaxed(&f->wanted, stock_request(needs));
        return false;
    }
    if (engine_usable(e)) {
        commit_lock_release(&e->commit_lock);
        return false;
    }
    commit_note_gil(e, needs.flags);
    bool is_prepared = prepare_locked(f, needs);
    /* An open gate wakes the flusher, which goes idle only after it has closed the gate. */
    commit_release(e, commit_lock_gate_is_open(&e->commit_lock), engine_next_expiry(e));
    return is_prepared;
}

vel_status lock_free_open(vel_engine *e) {
    const vel_options *o = &e->options;
    lock_free_postpone(e);
    if (engine_evicts(e) || o->max_memory || o->sync_writes || o->read_only || o->replica ||
        o->deterministic || o->monotonic_stamps)
        return VEL_OK;
    void *memory;
    if (posix_memalign(&memory, alignof(lock_free), sizeof(lock_free))) return VEL_E_NOMEM;
    e->lock_free = memory;
    *e->lock_free = (lock_free){.gate = {close_gate, await_writers}, .e = e, .opening = {1}};
    e->commit_lock.gate = &e->lock_free->gate;
    return VEL_OK;
}

void lock_free_close(vel_engine *e) { free(e->lock_free); }
