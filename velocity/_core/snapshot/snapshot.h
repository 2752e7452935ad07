/* snapshot.h: one committed state of some collections, which stays readable while they change.
 *
 * A snapshot copies nothing when it is opened. It has a *view* of each collection, and while a
 * collection has views, its writers retain the records that they replace (retention.h). Every read
 * of a view takes two steps, in this order:
 *
 *   1. Read the live table or index.
 *   2. Call view_enter, and correct the result with the retained versions (versions.h).
 *
 * A writer retains a record before it changes the table or removes an index entry, so the second
 * step has everything that the first has missed.
 *
 * A snapshot *ends* when it is closed or revoked. Its versions are freed once no thread is between
 * view_enter and view_leave. From then on the second step fails: no view falls back to live data.
 *
 * Threads: any, also for one snapshot.
 *
 * Ordering: a snapshot is revoked before a change that retains nothing is published. A reader that
 * has acquired the change in step 1 therefore finds `end` set.
 */
#ifndef VEL_SNAPSHOT_H
#define VEL_SNAPSHOT_H

#include "keydir/read.h"
#include "snapshot/versions.h"

enum {
    SNAPSHOT_IMPLICIT = 1,  /* it serves one call or cursor, which a rename of a collection fails */
    SNAPSHOT_BRIEF = 2      /* it ends with a running call, and is not revoked for its memory */
};

typedef enum {
    SNAPSHOT_OPEN, SNAPSHOT_CLOSED,
    REVOKED_MAX_MEMORY, REVOKED_CACHE_SIZE, REVOKED_NO_MEMORY, REVOKED_DISK_FULL, REVOKED_ROLLBACK
} snapshot_end;

typedef struct vel_view {
    struct vel_snapshot *snapshot;
    vel_collection *c;
    /* The collection's values when the snapshot was opened. */
    const char *name;                /* NULL: it was still being created */
    uint64_t documents, change_count, batch_seq;
    int64_t next_expiry;
    struct vel_view *older, *newer;  /* of this collection; the lock of the snapshot list */
    struct sorted_keys *sorted;      /* a list (sorted_keys.h); the snapshot's sorted_lock */
} vel_view;

typedef struct vel_snapshot {
    vel_engine *e;
    unsigned flags;
    vel_horizon horizon;
    int64_t now;                     /* the time at which its reads evaluate expiry */
    int64_t opened_at;               /* monotonic ns */
    uint32_t end;                    /* atomic: snapshot_end */
    uint32_t users;                  /* atomic: threads that have entered, plus 1 until it ends */
    uint32_t holds;                  /* atomic references to the struct: its owner's, the list's */
    struct vel_snapshot *older, *newer;  /* the lock of the snapshot list */
    pthread_mutex_t sorted_lock;
    size_t view_count;
    vel_view views[];
} vel_snapshot;

/* Open a snapshot of some collections, or of all if `count` is 0. It waits only while a batch
 * that changes them is being published. Returns VEL_OK; VEL_BUSY unless MODE_BLOCKING; VEL_E_NOMEM;
 * or an error of engine_usable. */
vel_status snapshot_open(vel_engine *e, vel_collection *const *collections, size_t count,
                         unsigned flags, call_mode mode, vel_snapshot **out);
/* snapshot_open of all collections, for a caller that holds commit_lock. */
vel_status snapshot_open_locked(vel_engine *e, unsigned flags, vel_snapshot **out);
/* Open the snapshot of one call on one collection. Close *out with view_free. */
vel_status view_open(vel_engine *e, vel_collection *c, call_mode mode, vel_view **out);
/* End a snapshot, unless it has ended. Its cost is linear in the versions that it frees. */
void snapshot_close(vel_snapshot *s);
/* Close and free a snapshot. Requires: no other thread uses it, and its engine is not freed. */
void snapshot_free(vel_snapshot *s);
VEL_INLINE void view_free(vel_view *v) { snapshot_free(v->snapshot); }

VEL_INLINE bool snapshot_has_ended(const vel_snapshot *s) { return atomic_get_acquire(&s->end); }
/* Returns VEL_OK; VEL_E_CLOSED; or VEL_E_REVOKED with the cause in *error. */
vel_status snapshot_status(const vel_snapshot *s, vel_error *error);

/* Revoke the snapshot that `choose` returns under the lock of the list. Returns false if there is
 * none, or if it has already ended. */
bool snapshots_revoke(vel_engine *e, vel_snapshot *(*choose)(vel_engine *e), snapshot_end cause);
void snapshots_revoke_all(vel_engine *e, snapshot_end cause);
/* Wait until the snapshots that have ended have freed their versions, or for `ns`. */
void snapshots_drain(vel_engine *e, int64_t ns);
/* Close all snapshots of an engine that is being closed, and reject new ones. */
void snapshots_close(vel_engine *e);

typedef struct {
    uint64_t open, revoked, versions;
    uint64_t memory, disk;  /* bytes */
    int64_t oldest_age;     /* ns; 0: none is open */
} snapshot_stats;
snapshot_stats snapshots_measure(vel_engine *e);

/* --- reading. Where a view may be NULL, that stands for the live data ------------------------- */

/* Whether users saw the collection when the snapshot was opened. */
VEL_INLINE bool view_is_listed(const vel_view *v) { return v->name && !name_is_copy(v->name); }
/* Whether the collection has been dropped or migrated. */
VEL_INLINE bool view_is_gone(const vel_view *v) {
    return collection_dropped(v->c) || collection_is_copy(v->c) ||
           name_is_native(collection_name(v->c)) != name_is_native(v->name);
}
/* Whether the collection is still as the view has it. */
VEL_INLINE bool view_is_current(const vel_view *v) {
    return seqlock_validate(&v->c->batch_seq, v->batch_seq);
}
/* The `at` for the first step of a read (keydir/read.h). */
VEL_INLINE int64_t view_time(const vel_view *v) { return v ? v->snapshot->now : READ_PRESENT; }
/* Whether the count, the indexes and the ids may include documents that have expired. It also keeps
 * a snapshot that has ended from the shortcuts that have no second step. */
VEL_INLINE bool view_is_due(const vel_view *v) {
    return v->next_expiry <= v->snapshot->now || snapshot_has_ended(v->snapshot);
}
/* Whether the view certainly has a live record that was read, which then needs no second step. */
VEL_INLINE bool view_has_record(const vel_view *v, const uint8_t *record) {
    const vel_snapshot *s = v->snapshot;
    return record_stamp(record) <= s->horizon.stamp && !snapshot_has_ended(s) &&
           atomic_get_acquire(&s->e->snapshots.markers_end) <= s->horizon.serial;
}
/* Begin the second step of a read. Returns VEL_OK, after which the caller calls view_leave; VEL_END
 * if the result of the first step stands; or an error of snapshot_status. */
vel_status view_enter(vel_view *v, vel_error *error);
void view_leave(vel_view *v);
/* The second step for live records that have no versions: the view lacks those whose timestamp
 * exceeds *stamp. Returns VEL_OK or an error of snapshot_status. */
vel_status view_stamp(const vel_view *v, int64_t *stamp, vel_error *error);

/* Whether reads of the live data since batch_seq was `seen` have seen one state, so that they need
 * no snapshot. */
VEL_INLINE bool reads_saw_one_state(const vel_engine *e, const vel_collection *c, uint64_t seen) {
    return !collection_is_due_now(e, c) && seqlock_validate(&c->batch_seq, seen);
}

#endif
