/* snapshot_list.h: an engine's share of the state of its snapshots. See snapshot/snapshot.h.
 *
 * Threads: guarded by `lock`, which is held briefly and waits for no lock but wake_lock.
 */
#ifndef VEL_SNAPSHOT_LIST_H
#define VEL_SNAPSHOT_LIST_H

#include "base/base.h"

#include <sched.h>

#define SNAPSHOT_YIELDS_MAX 100

typedef struct {
    uint64_t memory;       /* bytes of the versions and of their sorted keys; read relaxed */
    pthread_mutex_t lock;
    struct vel_snapshot *newest;
    uint64_t next_serial;  /* of the next version */
    uint64_t markers_end;  /* atomic: all markers have lower serials */
    uint64_t versions;     /* the number of retained ones */
    uint64_t tolerated;    /* atomic: `memory` that running calls hold beyond the limit */
    uint64_t revoked;      /* snapshots since open */
    uint32_t draining;     /* snapshots that have ended, but still retain versions */
    uint32_t waiters;      /* atomic: threads that wait for `lock` */
    bool closed;           /* with the engine */
} vel_snapshot_list;

/* Add to `memory`, modulo 2^64. Requires the lock. */
VEL_INLINE void snapshot_list_charge(vel_snapshot_list *list, uint64_t bytes) {
    atomic_set_relaxed(&list->memory, list->memory + bytes);
}

VEL_INLINE void snapshot_list_lock(vel_snapshot_list *list) {
    if (!pthread_mutex_trylock(&list->lock)) return;
    atomic_add_relaxed(&list->waiters, 1);
    leaf_lock(&list->lock);
    atomic_add_relaxed(&list->waiters, -1);
}
/* Let waiting threads have the lock, in the middle of long work. A mutex alone is not fair. */
VEL_INLINE void snapshot_list_yield(vel_snapshot_list *list) {
    pthread_mutex_unlock(&list->lock);
    for (int i = 0; i < SNAPSHOT_YIELDS_MAX && atomic_get_relaxed(&list->waiters); i++)
        sched_yield();
    snapshot_list_lock(list);
}

#endif
