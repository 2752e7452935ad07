/* write_lock.c: see write_lock.h. */
#include "db/write_lock.h"

#include "base/limits.h"
#include "db/yield.h"

#define WAIT_NS ((int64_t)10000000)  /* between two checks for limits, signals and a close */

static __thread bool declines_waits;

void write_locks_decline_waits(bool declines) { declines_waits = declines; }

bool write_locks_may_wait(void) { return !declines_waits; }

void write_locks_open(vel_write_locks *all) {
    pthread_mutex_init(&all->mutex, NULL);
    cond_init(&all->released);
}

void write_locks_close(vel_write_locks *all) {
    pthread_mutex_destroy(&all->mutex);
    pthread_cond_destroy(&all->released);
}

/* The engine's own writes have no name. They run under locks that the holder may need. */
static bool needs_lock(const vel_write *w) {
    return w->name && w->kind != WRITE_CHECK && w->kind != WRITE_UNCHANGED;
}

static bool covers(const vel_write_lock *l, const vel_collection *c) {
    for (size_t i = 0; i < l->count; i++)
        if (l->collections[i] == c) return true;
    return false;
}

/* Whether a strict request, or one before the first of `thread`, excludes it from a collection. */
static bool is_blocked(const vel_write_locks *all, pthread_t thread, const vel_collection *c,
                       bool exclusive) {
    bool precedes = true;
    for (const vel_write_lock *l = all->first; l; l = l->next)
        if (pthread_equal(l->thread, thread)) precedes = false;
        else if ((precedes || l->strict) && (exclusive || l->exclusive) && covers(l, c) &&
                 (!l->expires || clock_monotonic_ns() < l->expires))
            return true;
    return false;
}

bool write_locks_block(vel_write_locks *all, const vel_write *writes, size_t count) {
    const vel_collection *checked = NULL;
    bool blocked = false;
    leaf_lock(&all->mutex);
    for (const vel_write *w = writes; w < writes + count && !blocked; w++)
        if (w->collection != checked && needs_lock(w))
            blocked = is_blocked(all, pthread_self(), checked = w->collection, false);
    pthread_mutex_unlock(&all->mutex);
    return blocked;
}

static void enqueue(vel_write_locks *all, vel_write_lock *l) {
    l->thread = pthread_self();
    leaf_lock(&all->mutex);
    vel_write_lock **at = &all->first;
    while (*at && !pthread_equal((*at)->thread, l->thread)) at = &(*at)->next;
    l->next = *at;
    *at = l;
    atomic_set_relaxed(&all->exclusive, all->exclusive + l->exclusive);
    pthread_mutex_unlock(&all->mutex);
}

vel_status write_lock_add(vel_write_lock *l, vel_collection *c) {
    if (covers(l, c)) return VEL_OK;
    vel_status status = array_reserve(l->collections, l->count, l->capacity, 1, 4);
    if (!status) l->collections[l->count++] = c;
    return status;
}

void write_lock_request(vel_engine *e, vel_write_lock *l, int64_t lease) {
    l->exclusive = true;
    l->lease = lease;
    enqueue(&e->write_locks, l);
}

vel_status write_lock_request_shared(vel_engine *e, vel_write_lock *l, const vel_write *writes,
                                     size_t count) {
    vel_status status = VEL_OK;
    for (const vel_write *w = writes; w < writes + count && !status; w++)
        if (needs_lock(w)) status = write_lock_add(l, w->collection);
    if (!status) enqueue(&e->write_locks, l);
    return status;
}

static bool is_granted(const vel_write_locks *all, const vel_write_lock *l) {
    for (size_t i = 0; i < l->count; i++)
        if (is_blocked(all, l->thread, l->collections[i], l->exclusive)) return false;
    return true;
}

vel_status write_lock_wait(vel_engine *e, vel_write_lock *l, bool nonblock) {
    vel_write_locks *all = &e->write_locks;
    vel_status status = atomic_get_relaxed(&e->closing) ? VEL_E_CLOSED : engine_usable(e);
    if (status) return status;
    leaf_lock(&all->mutex);
    if (!nonblock && !is_granted(all, l)) cond_wait_ns(&all->released, &all->mutex, WAIT_NS);
    bool granted = is_granted(all, l);
    if (granted && l->lease) l->expires = clock_monotonic_ns() + l->lease;
    pthread_mutex_unlock(&all->mutex);
    if (!granted) return (status = limits_check()) ? status : VEL_BUSY;
    /* Every commit on its collections that begins after this sees the request. */
    if (l->exclusive && !(status = interleave_collections(e, l->collections, l->count, nonblock)))
        commit_lock_release(&e->commit_lock);
    return status;
}

void write_lock_make_strict(vel_engine *e, vel_write_lock *l) {
    leaf_lock(&e->write_locks.mutex);
    l->strict = true;
    pthread_mutex_unlock(&e->write_locks.mutex);
}

void write_lock_release(vel_engine *e, vel_write_lock *l) {
    vel_write_locks *all = &e->write_locks;
    if (!engine_is_inherited(e)) {  /* a forked child may have inherited the mutex locked */
        leaf_lock(&all->mutex);
        vel_write_lock **at = &all->first;
        while (*at && *at != l) at = &(*at)->next;
        if (*at) {
            *at = l->next;
            atomic_set_relaxed(&all->exclusive, all->exclusive - l->exclusive);
            pthread_cond_broadcast(&all->released);
        }
        pthread_mutex_unlock(&all->mutex);
    }
    free(l->collections);
    *l = (vel_write_lock){0};
}
