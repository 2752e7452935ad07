/* expiry.h: tracks when documents expire, in a binary min-heap of (expiry, collection, id hash).
 *
 * Replacing a document leaves its entry in the heap; the entry is recognized as stale when it is
 * due. If most entries are stale, the heap is filtered (expiry_filter).
 *
 * Threads: commit_lock; `next` is read without it (acquire).
 */
#ifndef VEL_EXPIRY_H
#define VEL_EXPIRY_H

#include "base/base.h"

typedef struct {
    int64_t expiry;  /* ns since 1970 */
    uint64_t hash;
    uint32_t collection;
} expiry_entry;

typedef struct {
    expiry_entry *entries;
    uint64_t count, capacity;
    uint64_t kept;        /* entries that survived the last filter, which may include stale ones */
    uint64_t live;        /* documents with an expiry; read relaxed without the lock */
    int64_t horizon;      /* entries from this time on may be only in the runs (keydir/keydir.h);
                           * INT64_MAX: none */
    int64_t next;         /* when to check next: the earliest expiry, or the horizon */
} vel_expiry;

/* Initialize an empty heap. expiry_close frees the entries. */
void expiry_open(vel_expiry *x);
void expiry_close(vel_expiry *x);
/* Reserve capacity for `count` more pushes, as expiry_push requires. Can return VEL_E_NOMEM. */
vel_status expiry_reserve(vel_expiry *x, size_t count);
void expiry_push(vel_expiry *x, int64_t expiry, uint32_t collection, uint64_t hash);
/* Pop the earliest entry if it is due at `now`. */
bool expiry_pop(vel_expiry *x, int64_t now, expiry_entry *out);
/* Keep only the entries for which `keep` returns true. */
void expiry_filter(vel_expiry *x, bool (*keep)(void *context, const expiry_entry *entry),
                   void *context);
void expiry_set_horizon(vel_expiry *x, int64_t horizon);
/* Free all entries and move the horizon to the earliest of them. */
void expiry_evict_all(vel_expiry *x);
VEL_INLINE bool expiry_is_stale(const vel_expiry *x) {
    return x->count > 2 * x->live + 4096 && x->count > 2 * x->kept;
}

#endif
