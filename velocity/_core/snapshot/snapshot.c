/* snapshot.c: opens and ends snapshots. See snapshot.h. */
#include "snapshot/snapshot.h"

#include "db/publication.h"
#include "db/wake.h"
#include "snapshot/sorted_keys.h"

#include <unistd.h>

#define SPINS_MAX 2000  /* loads: longer than the publication of a small batch */
#define POLL_US 50
#define POLLS_MAX 1000  /* then wait for commit_lock, which the next batch may get first */

static const char *const CAUSES[] = {
    [REVOKED_MAX_MEMORY] = "the documents that it retained exceeded max_memory",
    [REVOKED_CACHE_SIZE] = "the documents that it retained exceeded their share of cache_size",
    [REVOKED_NO_MEMORY] = "the process ran out of memory",
    [REVOKED_DISK_FULL] = "the disk is full",
    [REVOKED_ROLLBACK] = "a failed sync rolled back writes",
};

/* --- opening ---------------------------------------------------------------------------------- */

static void add_view(vel_snapshot *s, vel_collection *c) {
    if (c->views && c->views->snapshot == s) return;  /* it is listed twice */
    vel_view *v = &s->views[s->view_count++];
    *v = (vel_view){.snapshot = s, .c = c, .name = collection_name(c),
                    .documents = collection_count(c), .change_count = collection_changes(c),
                    .batch_seq = collection_batch_seq(c),
                    .next_expiry = atomic_get_acquire(&c->next_expiry), .older = c->views};
    if (v->older) v->older->newer = v;
    atomic_set_relaxed(&c->views, v);
}

/* Requires: no batch is being published in the collections. */
static vel_status attach(vel_engine *e, vel_collection *const *collections, size_t count,
                         unsigned flags, vel_snapshot **out) {
    vel_snapshot_list *list = &e->snapshots;
    vel_snapshot *s = malloc(sizeof *s + count * sizeof *s->views);
    if (!s) return VEL_E_NOMEM;
    *s = (vel_snapshot){.e = e, .flags = flags, .now = engine_now(e),
                        .opened_at = clock_monotonic_ns(), .users = 1, .holds = 2};
    snapshot_list_lock(list);
    if (list->closed) {
        pthread_mutex_unlock(&list->lock);
        free(s);
        return VEL_E_CLOSED;
    }
    pthread_mutex_init(&s->sorted_lock, NULL);
    s->horizon = (vel_horizon){list->next_serial, atomic_get_relaxed(&e->stamps.highest)};
    for (size_t i = 0; i < count; i++) add_view(s, collections[i]);
    if ((s->older = list->newest)) s->older->newer = s;
    *out = list->newest = s;
    pthread_mutex_unlock(&list->lock);
    return VEL_OK;
}

static vel_status attach_all(vel_engine *e, unsigned flags, vel_snapshot **out) {
    leaf_lock(&e->lookup_lock);
    vel_status status = attach(e, e->alive, e->alive_count, flags, out);
    for (size_t i = 0; !status && i < e->alive_count; i++)
        if (collection_dropped(e->alive[i])) (*out)->views[i].name = NULL;
    pthread_mutex_unlock(&e->lookup_lock);
    return status;
}

vel_status snapshot_open_locked(vel_engine *e, unsigned flags, vel_snapshot **out) {
    engine_requires_lock(e);
    return attach_all(e, flags, out);
}

/* Enter the publication latch. Returns false if the caller needs commit_lock instead. */
static bool enter_between_batches(vel_engine *e, vel_collection *const *collections, size_t count,
                                  call_mode mode) {
    /* A read-only engine can publish without a pause. Its catalog agrees with its documents only
     * under commit_lock (follow/transition.h). */
    if (e->options.read_only) return count && publication_try_enter(e, collections, count);
    for (int polls = 0; !publication_try_enter(e, collections, count); polls++) {
        if (polls == (mode == MODE_BLOCKING ? POLLS_MAX : 1)) return false;
        if (polls) usleep(POLL_US);
        for (int i = 0; i < SPINS_MAX && atomic_get_relaxed(&e->publication.closed); i++) {}
    }
    return true;
}

vel_status snapshot_open(vel_engine *e, vel_collection *const *collections, size_t count,
                         unsigned flags, call_mode mode, vel_snapshot **out) {
    vel_status status = engine_usable(e);
    if (status) return status;
    bool entered = enter_between_batches(e, collections, count, mode);
    if (!entered && commit_lock_acquire(&e->commit_lock, mode != MODE_BLOCKING)) return VEL_BUSY;
    status = count ? attach(e, collections, count, flags, out) : attach_all(e, flags, out);
    if (entered) publication_leave(e);
    else commit_lock_release(&e->commit_lock);
    return status;
}

vel_status view_open(vel_engine *e, vel_collection *c, call_mode mode, vel_view **out) {
    vel_snapshot *s;
    vel_status status = snapshot_open(e, &c, 1, SNAPSHOT_IMPLICIT | SNAPSHOT_BRIEF, mode, &s);
    if (!status) *out = s->views;
    return status;
}

/* --- freeing the versions --------------------------------------------------------------------- */

/* The horizon of the newest view that was open when a serial was assigned, or NULL. */
static const vel_horizon *horizon_before(const vel_collection *c, uint64_t serial) {
    const vel_view *v = c->views;
    while (v && v->snapshot->horizon.serial > serial) v = v->older;
    return v ? &v->snapshot->horizon : NULL;
}

/* Remove a view, and the versions for which it was the newest one. Returns as versions_sweep.
 * Requires the lock of the list, which it releases in between. */
static bool remove_view(vel_snapshot_list *list, vel_view *v) {
    vel_collection *c = v->c;
    uint64_t serial = v->snapshot->horizon.serial;
    uint64_t end = v->newer ? v->newer->snapshot->horizon.serial : list->next_serial;
    bool releases = false;
    if (v->older) v->older->newer = v->newer;
    if (v->newer) v->newer->older = v->older;
    else atomic_set_release(&c->views, v->older);
    while (c->versions) {
        releases |= versions_sweep(list, &c->versions, horizon_before(c, serial), &serial, end);
        if (serial >= end) break;
        snapshot_list_yield(list);
    }
    return releases;
}

static void release_struct(vel_snapshot *s) {
    if (__atomic_sub_fetch(&s->holds, 1, __ATOMIC_ACQ_REL)) return;
    pthread_mutex_destroy(&s->sorted_lock);
    free(s);
}

static void detach(vel_snapshot *s) {
    vel_engine *e = s->e;
    vel_snapshot_list *list = &e->snapshots;
    bool releases = false;
    for (size_t i = 0; i < s->view_count; i++) sorted_keys_free(list, s->views[i].sorted);
    snapshot_list_lock(list);
    for (size_t i = 0; i < s->view_count; i++) releases |= remove_view(list, &s->views[i]);
    if (s->older) s->older->newer = s->newer;
    if (s->newer) s->newer->older = s->older;
    else list->newest = s->older;
    atomic_set_relaxed(&list->tolerated, 0);
    if (releases && atomic_get_seq(&e->log.retired_bytes) && !e->options.read_only &&
        !list->closed)
        background_request_pass(e, 0);
    list->draining--;
    pthread_mutex_unlock(&list->lock);
    release_struct(s);
}

static void leave(vel_snapshot *s) {
    if (!__atomic_sub_fetch(&s->users, 1, __ATOMIC_ACQ_REL)) detach(s);
}

/* --- ending ----------------------------------------------------------------------------------- */

/* End a snapshot, which may be NULL. Returns whether it was open. Requires the lock of the list,
 * which it releases. */
static bool end_and_unlock(vel_engine *e, vel_snapshot *s, snapshot_end cause) {
    bool is_open = s && !snapshot_has_ended(s);
    if (is_open) {
        atomic_set_seq(&s->end, cause);
        e->snapshots.draining++;
        e->snapshots.revoked += cause != SNAPSHOT_CLOSED;
    }
    pthread_mutex_unlock(&e->snapshots.lock);
    if (is_open) leave(s);
    return is_open;
}

void snapshot_close(vel_snapshot *s) {
    if (!snapshot_has_ended(s) && !engine_is_inherited(s->e)) {
        snapshot_list_lock(&s->e->snapshots);
        end_and_unlock(s->e, s, SNAPSHOT_CLOSED);
    }
    atomic_set_release(&s->end, SNAPSHOT_CLOSED);  /* also if it was revoked */
}

void snapshot_free(vel_snapshot *s) {
    snapshot_close(s);
    release_struct(s);
}

bool snapshots_revoke(vel_engine *e, vel_snapshot *(*choose)(vel_engine *e), snapshot_end cause) {
    snapshot_list_lock(&e->snapshots);
    return end_and_unlock(e, choose(e), cause);
}

static vel_snapshot *oldest_open(vel_engine *e) {
    vel_snapshot *oldest = NULL;
    for (vel_snapshot *s = e->snapshots.newest; s; s = s->older)
        if (!snapshot_has_ended(s)) oldest = s;
    return oldest;
}

void snapshots_revoke_all(vel_engine *e, snapshot_end cause) {
    while (snapshots_revoke(e, oldest_open, cause)) {}
}

void snapshots_drain(vel_engine *e, int64_t ns) {
    for (int64_t start = clock_monotonic_ns();; usleep(POLL_US)) {
        snapshot_list_lock(&e->snapshots);
        bool is_drained = !e->snapshots.draining;
        pthread_mutex_unlock(&e->snapshots.lock);
        if (is_drained || clock_monotonic_ns() - start >= ns) return;
    }
}

void snapshots_close(vel_engine *e) {
    snapshot_list_lock(&e->snapshots);
    e->snapshots.closed = true;
    pthread_mutex_unlock(&e->snapshots.lock);
    snapshots_revoke_all(e, SNAPSHOT_CLOSED);
    snapshots_drain(e, INT64_MAX);
}

snapshot_stats snapshots_measure(vel_engine *e) {
    vel_snapshot_list *list = &e->snapshots;
    snapshot_list_lock(list);
    snapshot_stats stats = {.revoked = list->revoked, .versions = list->versions,
                            .memory = atomic_get_relaxed(&list->memory),
                            .disk = atomic_get_relaxed(&e->log.retired_bytes)};
    for (const vel_snapshot *s = list->newest; s; s = s->older)
        stats.open += !snapshot_has_ended(s);
    if (stats.open) stats.oldest_age = clock_monotonic_ns() - oldest_open(e)->opened_at;
    pthread_mutex_unlock(&list->lock);
    return stats;
}

/* --- reading ---------------------------------------------------------------------------------- */

vel_status snapshot_status(const vel_snapshot *s, vel_error *error) {
    snapshot_end end = atomic_get_acquire(&s->end);
    if (end == SNAPSHOT_OPEN) return VEL_OK;
    if (end == SNAPSHOT_CLOSED) return VEL_E_CLOSED;
    return vel_fail(error, VEL_E_REVOKED, 0, NULL, 0, "%s", CAUSES[end]);
}

vel_status view_enter(vel_view *v, vel_error *error) {
    if (!v) return VEL_END;
    vel_snapshot *s = v->snapshot;
    uint32_t users = atomic_get_acquire(&s->users);  /* 0 only after the end */
    do {
        if (snapshot_has_ended(s)) return snapshot_status(s, error);
        if (view_is_current(v)) return VEL_END;
    } while (!__atomic_compare_exchange_n(&s->users, &users, users + 1, true, __ATOMIC_ACQUIRE,
                                          __ATOMIC_ACQUIRE));
    return VEL_OK;
}

void view_leave(vel_view *v) { leave(v->snapshot); }

vel_status view_stamp(const vel_view *v, int64_t *stamp, vel_error *error) {
    *stamp = !v || view_is_current(v) ? INT64_MAX : v->snapshot->horizon.stamp;
    return v ? snapshot_status(v->snapshot, error) : VEL_OK;
}
