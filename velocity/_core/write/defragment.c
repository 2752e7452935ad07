/* defragment.c: see defragment.h. */
#include "write/defragment.h"

#include "db/block.h"
#include "index/index.h"
#include "keydir/evict.h"
#include "keydir/prune.h"
#include "write/lock_free.h"
#include "write/undo.h"

#define IDLE_SHARE 32u  /* as a fraction of the budget: 1/32 */

typedef struct {
    vel_engine *e;
    vel_ref *moved;            /* the old blocks; none is retired until all have been moved */
    size_t count, capacity;
} defragmenter;

/* block_mover. Readers may concurrently set a bit in the first word of a record's block. */
static vel_ref move(void *context, vel_ref ref) {
    defragmenter *p = context;
    vel_slab *s = &p->e->slab;
    vel_ref to =
        array_reserve(p->moved, p->count, p->capacity, 1, 256) ? 0 : slab_relocation_target(s, ref);
    if (!to) return ref;
    store_u64(slab_at(s, to), block_header(slab_at(s, ref)));
    memcpy(slab_at(s, to) + 8, slab_at(s, ref) + 8, slab_block_size(s, ref) - 8);
    p->moved[p->count++] = ref;
    return to;
}

static void move_collection(defragmenter *p, vel_collection *c, uint64_t *slots) {
    uint64_t cursor = 0;
    for (bool done = false; !done;) {
        size_t count = table_walk(&c->table, &cursor, slots, TABLE_WALK_MIN, &done);
        for (size_t i = 0; i < count; i++) {
            vel_ref from = table_slot_ref(slots[i]), to = move(p, from);
            if (to != from) table_replace(&c->table, slots[i], from, to);
        }
    }
    table_move(&c->table, move, p);
    latch_close(&c->ids_latch);
    if (c->ids.slab == &p->e->slab) btree_move(&c->ids, move, p);
    latch_open(&c->ids_latch);
    for (uint32_t n = 0; c->indexes && n < c->indexes->count; n++) {
        vel_index *ix = c->indexes->at[n];
        latch_close(&ix->latch);
        btree_move(&ix->tree, move, p);
        latch_open(&ix->latch);
    }
}

static void move_all(vel_engine *e) {
    defragmenter p = {.e = e};
    uint64_t *slots = malloc(TABLE_WALK_MIN * sizeof *slots);
    epoch_group moved;
    moved.count = 0;
    for (uint32_t i = 0; slots && i < e->alive_count; i++)
        if (!e->alive[i]->dropped) move_collection(&p, e->alive[i], slots);
    for (uint64_t i = 0; i < e->undo_count; i++)
        if (e->undo[i].old_ref) e->undo[i].old_ref = move(&p, e->undo[i].old_ref);
    cache_move(e, move, &p);
    for (size_t i = 0; i < p.count; i++) epoch_group_add(&moved, &e->limbo, &e->slab, p.moved[i]);
    epoch_retire_group(&e->limbo, &e->slab, &moved);
    free(p.moved);
    free(slots);
}

static bool sort_free_blocks(vel_engine *e) {
    epoch_collect(&e->limbo, &e->slab);
    return slab_sort(&e->slab);
}

/* Release what the pass has freed, and record how much memory another pass would not recover.
 * raced: other threads have written meanwhile, so the remaining free blocks may be new. */
static void release_moved(vel_engine *e, bool raced) {
    sort_free_blocks(e);
    while (slab_spare_drop(&e->slab)) {}
    uint64_t recoverable = raced ? slab_free_bytes(&e->slab) : 0;
    atomic_set_relaxed(&e->idle_memory, e->slab.memory - e->slab.used - recoverable);
}

bool defragment_is_due(const vel_engine *e) {
    uint64_t budget = e->options.bounded ? cache_budget(&e->cache) : e->slab.budget;
    uint64_t needed = atomic_get_relaxed(&e->slab.used) + atomic_get_relaxed(&e->idle_memory);
    return atomic_get_relaxed(&e->slab.memory) >= needed + budget / IDLE_SHARE;
}

bool defragment(vel_engine *e, uint64_t turnover) {
    engine_requires_lock(e);
    vel_assert(!engine_is_interleaving(e));
    uint64_t idle = e->slab.memory - e->slab.used, least = e->idle_memory;
    least -= turnover / IDLE_SHARE < least ? turnover / IDLE_SHARE : least;
    atomic_set_relaxed(&e->idle_memory, idle < least ? idle : least);
    if (!defragment_is_due(e)) return false;
    lock_free_drop_stock(e);
    if (!sort_free_blocks(e)) return false;
    move_all(e);
    release_moved(e, false);
    return true;
}

void defragment_waiting(vel_engine *e) {
    pthread_mutex_lock(&e->defragment_lock);
    commit_lock_take(&e->commit_lock);
    uint64_t live = evict_memory_used(e);
    commit_lock_release(&e->commit_lock);
    engine_undo_collect(e);
    commit_lock_take(&e->commit_lock);
    while (slab_spare_drop(&e->slab)) {}  /* they alone must not cause a pass */
    if (defragment(e, 0)) {
        commit_lock_release(&e->commit_lock);
        engine_collect(e);
        commit_lock_take(&e->commit_lock);
        release_moved(e, evict_memory_used(e) != live);
    }
    commit_lock_release(&e->commit_lock);
    pthread_mutex_unlock(&e->defragment_lock);
}

bool defragment_once(vel_engine *e, bool *done) {
    if (*done || e->options.bounded) return false;
    defragment_waiting(e);
    return *done = true;
}
