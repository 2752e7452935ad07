/* scan.h: reads whole collections: every record, or all ids.
 *
 * A walk of a snapshot's view visits each of its documents once. A walk of the live data visits
 * each document that exists throughout once, as it is when it is reached.
 *
 * If all documents are in memory, it follows the hash table and takes no lock. Otherwise it reads
 * the cold ones in log order (log_order_scan.h), and lists them from a run view if commit_lock is
 * held.
 *
 * Threads: a walk belongs to one thread at a time. It runs without the GIL, concurrently with
 * writers, and is neither locked nor pinned between its steps.
 */
#ifndef VEL_SCAN_H
#define VEL_SCAN_H

#include "base/pace.h"
#include "keydir/read_sorted.h"
#include "snapshot/snapshot.h"

/* Zeroed: a walk over all documents that has not begun. */
typedef struct {
    vel_view *view;            /* borrowed; NULL: the live data */
    uint64_t cursor;           /* of table_walk: the documents before it are visited or marked */
    uint64_t end;              /* visit only the tags below this one; 0: all */
    bool done;
    bool locked;               /* the caller holds commit_lock throughout */
    bool table_order;          /* follow the hash table even if some documents are cold */
    bool keeps_expired;        /* nothing counts as expired */
    vel_pace pace;
    struct scan_marks *marks;  /* owned; NULL until a step in log order */
    read_sizes sizes;
} vel_walk;

/* Free a walk that is abandoned. One that is done or has failed is already closed. It never waits,
 * so the caller may hold the GIL. */
void walk_close(vel_walk *walk);
/* Whether the next step reads in log order. */
VEL_INLINE bool walk_reads_log(const vel_engine *e, const vel_walk *walk) {
    return walk->marks || (atomic_get_acquire(&e->has_cold) && !walk->table_order);
}
/* The time at which the next step evaluates expiry. */
VEL_INLINE int64_t walk_time(const vel_engine *e, const vel_walk *walk) {
    int64_t time = walk->keeps_expired ? INT64_MIN : view_time(walk->view);
    return time == READ_PRESENT ? engine_now(e) : time;
}
/* Every document with a lower tag is visited or marked. */
VEL_INLINE uint64_t walk_reached(const vel_walk *walk) { return walk->cursor >> 32; }

/* Take the next step of a walk, which visits up to a few thousand documents, including expired
 * ones, and possibly none. Call it until the walk is done. The visitor may run pinned. In a view,
 * the header may be 0. After a status other than VEL_OK the walk cannot continue. */
vel_status walk_next(vel_engine *e, vel_collection *c, vel_walk *walk, logged_visit visit,
                     void *context, vel_error *error);

/* Like walk_next, for the unexpired records. */
typedef vel_status (*record_visit)(void *context, vel_engine *e, const uint8_t *record);
vel_status engine_visit_next(vel_engine *e, vel_collection *c, vel_walk *walk, record_visit visit,
                             void *context, vel_error *error);
/* Like engine_visit_next, for the records with one tag. */
vel_status view_visit_tag(vel_view *view, uint64_t tag, record_visit visit, void *context,
                          vel_error *error);

typedef struct { uint64_t at; uint32_t size; } vel_id;

/* List the ids of the live documents, sorted bytewise, without using the ordered ids.
 * The entries of *ids are offsets into *arena; the caller frees *ids. Call without the GIL. */
vel_status engine_ids(vel_engine *e, vel_collection *c, vel_id **ids, size_t *count,
                      vel_buffer *arena, vel_error *error);

#endif
