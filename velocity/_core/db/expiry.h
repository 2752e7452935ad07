/* expiry.h: tracks when documents expire, in a binary min-heap of (expiry, id hash) for each
 * collection. The expired documents of one collection therefore never hide those of another.
 *
 * An entry stands for all documents with its hash and expiry. Replacing a document leaves its entry
 * in the heap; the entry is recognized as stale when it is due. If most entries are stale, the heap
 * is filtered (expiry_filter).
 *
 * A heap is allocated separately, so that a drop can free it. Only its next expiry is read without
 * the lock, and is therefore stored in the collection.
 *
 * Threads: commit_lock; both `next` values are read without it (acquire).
 */
#ifndef VEL_EXPIRY_H
#define VEL_EXPIRY_H

#include "base/base.h"

typedef struct {
    int64_t expiry;  /* ns since 1970 */
    uint64_t hash;
} expiry_entry;
#define EXPIRY_NONE ((expiry_entry){INT64_MAX, 0})

VEL_INLINE bool expiry_precedes(expiry_entry a, expiry_entry b) {
    return a.expiry < b.expiry || (a.expiry == b.expiry && a.hash < b.hash);
}

typedef struct {
    expiry_entry *entries;
    uint64_t count, capacity;
    uint64_t kept;        /* entries that survived the last filter, which may include stale ones */
    uint64_t pending;     /* while a batch reserves: the entries that it will push */
    expiry_entry horizon; /* entries from this one on may be only in the runs (keydir/expiries.h) */
    int64_t taken;        /* the earliest entry that a thread is reaping; INT64_MAX: none */
    int64_t *next;        /* no document expires earlier: the minimum of entries, horizon, taken */
    /* change_count before and after the latest consecutive removals by expiry or eviction. */
    uint64_t automatic_begin, automatic_end;
} vel_expiry;

/* The totals of an engine's heaps. */
typedef struct {
    uint64_t live;        /* documents with an expiry; read relaxed without the lock */
    uint64_t memory;      /* bytes of all heaps */
    uint64_t charged;     /* how many of them are charged to the slab's budget */
    int64_t next;         /* at most the `next` of any heap */
    uint64_t added_at_list;  /* live and expired documents at the last reap_list, if it was full */
    uint32_t hand;        /* the collection that the flusher reaps next, as an index in `alive` */
    vel_expiry closed;    /* the empty heap that dropped collections share */
    int64_t closed_next;
} vel_expiries;

void expiries_open(vel_expiries *all);
/* Allocate an empty heap that maintains *next. Returns NULL if out of memory. */
vel_expiry *expiry_open(int64_t *next);
/* Free a heap, and replace it with the shared empty one. Idempotent. */
void expiry_close(vel_expiries *all, vel_expiry **heap);
/* Reserve capacity for `count` more pushes, as expiry_push requires. Can return VEL_E_NOMEM. */
vel_status expiry_reserve(vel_expiries *all, vel_expiry *x, size_t count);
void expiry_push(vel_expiries *all, vel_expiry *x, expiry_entry entry);
/* The earliest entry, or EXPIRY_NONE. */
VEL_INLINE expiry_entry expiry_first(const vel_expiry *x) {
    return x->count ? x->entries[0] : EXPIRY_NONE;
}
/* Remove the earliest entry. Requires: there is one. */
expiry_entry expiry_pop(vel_expiry *x);
/* Keep only the entries for which `keep` returns true. */
void expiry_filter(vel_expiry *x, bool (*keep)(void *context, const expiry_entry *entry),
                   void *context);
void expiry_set_horizon(vel_expiries *all, vel_expiry *x, expiry_entry horizon);
/* Set `taken` before popping entries, and reset it once their documents are removed. */
void expiry_set_taken(vel_expiry *x, int64_t taken);
/* Free all entries and move the horizon to the earliest of them. */
void expiry_evict_all(vel_expiries *all, vel_expiry *x);
/* `live` is an upper bound of the documents that need an entry. */
VEL_INLINE bool expiry_is_stale(const vel_expiry *x, uint64_t live) {
    return x->count > 2 * live + 4096 && x->count > 2 * x->kept;
}

#endif
