/* changed_ids.h: the ids of recently changed documents, so that a reader can check again only those
 * that changed after it began.
 *
 * A point in a collection's history is its change_count. Writers append the ids of the collections
 * that are tracked to one ring buffer. Tracking needs no end: it lapses once the ring has been
 * overwritten completely. Lock-free writes record nothing, and resume TRACKED_NS after it was last
 * renewed. A reader whose point is no longer covered takes a write lock instead.
 *
 * Threads: commit_lock, unless stated otherwise.
 *
 * Ordering: none is needed for `tracked_until`. A writer that misses it leaves a gap in the change
 * counts, which changed_ids_visit detects.
 */
#ifndef VEL_CHANGED_IDS_H
#define VEL_CHANGED_IDS_H

#include "db/write.h"

#define TRACKED_NS ((int64_t)5000000000)

typedef struct {
    uint8_t *ring;     /* [capacity]; NULL until the first change is recorded */
    size_t capacity;   /* a power of two; constant */
    uint64_t written;  /* bytes since open; read relaxed */
    int64_t renewed;   /* atomic: ns since 1970, for any collection */
} vel_changed_ids;

/* max_memory: the engine's limit, or 0. */
void changed_ids_open(vel_changed_ids *x, uint64_t max_memory);
void changed_ids_close(vel_changed_ids *x);

/* Start or renew tracking, and return the current point. Needs no lock. */
VEL_INLINE uint64_t changed_ids_track(vel_changed_ids *x, vel_collection *c) {
    atomic_set_relaxed(&x->renewed, clock_wall_ns());
    uint64_t until = atomic_get_relaxed(&x->written) + x->capacity;
    if (atomic_get_relaxed(&c->tracked_until) != until) atomic_set_seq(&c->tracked_until, until);
    return collection_changes(c);
}

/* Whether the locked writes to a collection record their ids. Needs no lock. */
VEL_INLINE bool changed_ids_are_tracked(const vel_changed_ids *x, const vel_collection *c) {
    return vel_unlikely(atomic_get_relaxed(&c->tracked_until) > atomic_get_relaxed(&x->written));
}
/* Whether a reader has recently asked for them. Needs no lock. */
VEL_INLINE bool changed_ids_are_wanted(const vel_changed_ids *x, const vel_collection *c,
                                       int64_t now) {
    return now - atomic_get_relaxed(&x->renewed) < TRACKED_NS && changed_ids_are_tracked(x, c);
}
void changed_ids_append(vel_changed_ids *x, const vel_write *w);
/* Record an operation, directly after it has raised its collection's change_count. */
VEL_INLINE void changed_ids_record(vel_changed_ids *x, const vel_write *w) {
    if (changed_ids_are_tracked(x, w->collection)) changed_ids_append(x, w);
}

/* `id` is valid only during the call. A status other than VEL_OK ends the visit. */
typedef vel_status (*changed_id_visitor)(void *context, const uint8_t *id, size_t id_size);
/* Visit the id of each change after the point `since`, newest first. Returns VEL_OK, the visitor's
 * status, or VEL_END if some changes are unknown: they were overwritten, not tracked, or not made
 * by a batch. */
vel_status changed_ids_visit(const vel_changed_ids *x, const vel_collection *c, uint64_t since,
                             changed_id_visitor visit, void *context);

#endif
