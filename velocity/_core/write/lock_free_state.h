/* lock_free_state.h: what lock_free.c and lock_free_gate.c share. See lock_free.h. */
#ifndef VEL_LOCK_FREE_STATE_H
#define VEL_LOCK_FREE_STATE_H

#include "index/index_fields.h"
#include "value/schema.h"
#include "write/lock_free.h"

#define PERMITS 32u        /* collections in one opening */
#define RING_SIZE 512u     /* descriptors of a lane */
#define SETTLE_EVERY 128u  /* commits of a lane */
#define STOCK_CLASSES 56u  /* the slab's classes up to 4 KiB */

/* --- commits ---------------------------------------------------------------------------------- */

/* A value of `head` has a turn above the number of a descriptor. Each decision and each opening
 * takes the next turn. */
#define HEAD_CLOSED 0u
#define NUMBER_BITS 14
#define START_NUMBER (THREAD_STRIPES * RING_SIZE)  /* the descriptor of an opening */
static_assert(START_NUMBER < 1u << NUMBER_BITS, "a head has space for every number");

VEL_INLINE uint64_t head_make(uint64_t turn, uint64_t number) {
    return turn << NUMBER_BITS | number;
}
VEL_INLINE uint64_t head_turn(uint64_t head) { return head >> NUMBER_BITS; }
VEL_INLINE uint32_t head_number(uint64_t head) { return head & ((1u << NUMBER_BITS) - 1); }

/* A descriptor's `state` has one of these in place of the number. Only its writer sets FINISHED. */
enum { DECIDED, STORED, ABORTED, FINISHED };

/* The end of the log. Without a directory, `tail` is 0. */
typedef struct { uint64_t seq, tail; int64_t stamp; } log_state;

/* A descriptor. All accesses are atomic while other threads can reach it. */
typedef struct commit {
    uint64_t state;
    log_state after;
    uint64_t previous;            /* the head that it has replaced */
    vel_collection *c;
    uint64_t *slot, hash;
    vel_ref old, block;
    uint64_t batch_seq, changes;  /* the collection's, before it */
    uint64_t lag;                 /* of its frame */
} commit;

/* --- lanes: the memory of one writer at a time ------------------------------------------------ */

/* Free blocks of one class, linked by their first words. */
typedef struct {
    vel_ref first;
    uint16_t count, target;
    uint16_t size;   /* of a block */
    uint8_t in_use;  /* the sweeps since whose last pass a block was taken */
} block_stock;

/* Blocks keep their regions allocated, so two sweeps return the classes that are no longer used. */
enum { SWEEP_BY_COMMITS = 1, SWEEP_BY_TIME = 2 };

typedef struct {
    uint64_t committed, retired;  /* the descriptors in between are in use, modulo RING_SIZE */
    uint64_t swept_at;            /* `committed` at the last SWEEP_BY_COMMITS */
    uint64_t target_bytes;        /* of all classes */
    block_stock blocks[STOCK_CLASSES];
    commit ring[RING_SIZE];
    uint16_t next[RING_SIZE];     /* while settling: the number of each one's successor */
} lane_stock;

typedef struct {
    uint32_t uses;      /* atomic: odd while it is taken, by a pinned writer or with the mutex */
    /* Atomic; NULL: none. It is retired by epoch. Other writers read it for each commit. */
    __attribute__((aligned(64))) lane_stock *stock;
    vel_ref ref;        /* of the stock; commit_lock */
} lane;

VEL_INLINE bool lane_try(lane *l) {
    return !(__atomic_fetch_or(&l->uses, 1, __ATOMIC_SEQ_CST) & 1);
}
VEL_INLINE void lane_leave(lane *l) {
    atomic_set_release(&l->uses, atomic_get_relaxed(&l->uses) + 1);
}

VEL_INLINE void stock_push(const vel_slab *slab, block_stock *s, vel_ref ref) {
    store_u64(slab_at(slab, ref), s->first);
    s->first = ref;
    s->count++;
}
VEL_INLINE vel_ref stock_pop(const vel_slab *slab, block_stock *s) {
    vel_ref ref = s->first;
    s->first = load_u64(slab_at(slab, ref));
    s->count--;
    s->in_use = SWEEP_BY_COMMITS | SWEEP_BY_TIME;
    return ref;
}
/* The rest lasts for a while if the thread that has the mutex is not running. */
VEL_INLINE bool stock_is_low(const block_stock *s) { return s->count <= s->target / 3 * 2; }

/* --- the gate --------------------------------------------------------------------------------- */

/* The part of the log that one opening may fill. */
typedef struct {
    uint8_t *map;           /* NULL: there is no directory */
    uint64_t first, salt;   /* the segment's */
    uint64_t ready;         /* the highest tail */
    uint64_t phase;         /* of the timestamps */
} log_window;

typedef struct {
    uint64_t opening;       /* stored last */
    vel_collection *c;
    vel_schema *schema;     /* NULL: none. It is freed after gate_await_writers */
    uint32_t names_added, names_extent;  /* these names are logged, and resolved in `indexed` */
    index_mask indexed;
} permit;

typedef struct lock_free {
    vel_gate gate;
    vel_engine *e;
    vel_seqlock opening;    /* odd while the gate is closed */
    log_window window;
    permit permits[PERMITS];  /* by linear probing; those of other openings are free */
    lane lanes[THREAD_STRIPES];
    __attribute__((aligned(64))) uint64_t head;  /* atomic */
    __attribute__((aligned(64))) commit start;
    uint32_t wanted;        /* atomic: the stock_request of a writer that found the mutex held */
    /* Guarded by the mutex of commit_lock. */
    uint64_t settled;       /* the last turn that is settled and no longer the head's */
    int64_t swept_at;       /* monotonic ns: the last SWEEP_BY_TIME */
} lock_free;

/* The descriptor that a head identifies. NULL, or another one, if that is no longer in use. */
VEL_INLINE commit *commit_at(lock_free *f, uint64_t head) {
    uint32_t number = head_number(head);
    if (number == START_NUMBER) return &f->start;
    lane_stock *stock = atomic_get_acquire(&f->lanes[number / RING_SIZE].stock);
    return stock ? &stock->ring[number % RING_SIZE] : NULL;
}

/* The collection's permit, or else the free place for it. NULL if there is neither. */
VEL_INLINE permit *permit_place(lock_free *f, const vel_collection *c, uint64_t opening) {
    for (uint32_t i = 0; i < PERMITS; i++) {
        permit *p = &f->permits[(c->index + i) % PERMITS];
        if (atomic_get_acquire(&p->opening) != opening || atomic_get_relaxed(&p->c) == c) return p;
    }
    return NULL;
}

/* Copy whole words to or from memory that other threads access meanwhile, with the fences of a
 * seqlock. */
typedef uint64_t __attribute__((may_alias)) shared_word;
VEL_INLINE void shared_store(void *to, const void *from, size_t size) {
    __atomic_thread_fence(__ATOMIC_RELEASE);
#pragma GCC unroll 16
    for (size_t i = 0; i < size / 8; i++)
        atomic_set_relaxed((shared_word *)to + i, ((const shared_word *)from)[i]);
}
VEL_INLINE void shared_load(void *to, const void *from, size_t size) {
#pragma GCC unroll 16
    for (size_t i = 0; i < size / 8; i++)
        ((shared_word *)to)[i] = atomic_get_relaxed((const shared_word *)from + i);
    __atomic_thread_fence(__ATOMIC_ACQUIRE);
}

/* Finish the commit that `head` identified in this window, unless it is finished. Returns false if
 * it is aborted. Requires: pinned and in a lane since before `head` was loaded, or the mutex. */
bool lock_free_help(lock_free *f, const log_window *window, uint64_t head, bool is_removed);

/* What a writer needs for its next commit. */
typedef struct {
    vel_collection *c;
    uint32_t lane;
    uint32_t block_size;  /* 0: unknown */
    int flags;            /* of engine_apply */
} lock_free_needs;
/* Open the gate, settle, and provide a permit and stock, unless the mutex is held. Returns whether
 * it has. */
bool lock_free_prepare(lock_free *f, lock_free_needs needs);

#endif
