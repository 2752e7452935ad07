/* retention.c: see retention.h. */
#include "snapshot/retention.h"

#include "base/budget.h"
#include "log/retired.h"

/* A database at max_memory, as a cache always is, still has this fraction of it for versions. */
#define HEADROOM_SHARE 16u
#define COPIES_SHARE 32u  /* with a log, copies take this fraction of max_memory or cache_size */
#define CACHE_LIMIT_MIN ((uint64_t)64 << 20)  /* bytes, however small the cache is */
#define PROCESS_SHARE 8u                      /* or this fraction of the process's memory limit */
#define DRAIN_NS 1000000000                   /* much longer than a step of a reader */

/* --- limits ----------------------------------------------------------------------------------- */

static uint64_t max_memory_limit(const vel_engine *e) {
    uint64_t budget = e->options.max_memory, headroom = budget / HEADROOM_SHARE;
    if (!budget) return UINT64_MAX;
    uint64_t used = atomic_get_relaxed(&e->slab.memory) + atomic_get_relaxed(&e->slab.charged);
    return used + headroom < budget ? budget - used : headroom;
}

static uint64_t cache_limit(const vel_engine *e) {
    if (!engine_evicts_to_log(e)) return UINT64_MAX;
    uint64_t share = cache_versions_share(&e->cache);
    uint64_t least = budget_of(CACHE_LIMIT_MIN, PROCESS_SHARE);
    return share > least ? share : least;
}

bool retention_nears_limit(const vel_engine *e) {
    uint64_t memory = max_memory_limit(e), cache = cache_limit(e);
    return atomic_get_relaxed(&e->snapshots.memory) > (memory < cache ? memory : cache) / 2;
}

/* The oldest snapshot of the collection with the most bytes of versions, or with the most versions
 * in the log. NULL: there are none. */
static vel_snapshot *largest_holder(const vel_engine *e, bool in_log) {
    vel_snapshot *holder = NULL;
    uint64_t most = 1;
    for (vel_snapshot *s = e->snapshots.newest; s; s = s->older) {
        for (size_t i = 0; i < s->view_count; i++) {
            const vel_versions *x = s->views[i].c->versions;
            uint64_t held = !x ? 0 : in_log ? x->logged : x->bytes;
            if (held < most) continue;
            most = held;
            holder = s;
        }
    }
    return holder;
}

static vel_snapshot *disk_holder(vel_engine *e) { return largest_holder(e, true); }

static vel_snapshot *memory_holder(vel_engine *e) {
    vel_snapshot *s = largest_holder(e, false);
    if (!s || !(s->flags & SNAPSHOT_BRIEF)) return s;
    uint64_t memory = atomic_get_relaxed(&e->snapshots.memory);
    atomic_set_relaxed(&e->snapshots.tolerated, memory + memory / HEADROOM_SHARE);
    return NULL;
}

/* Returns whether a snapshot was revoked. One that is still draining spares the others. */
static bool revoke_one(vel_engine *e) {
    uint64_t memory = atomic_get_relaxed(&e->snapshots.memory);
    if (memory <= atomic_get_relaxed(&e->snapshots.tolerated)) return false;
    if (memory > max_memory_limit(e)) return snapshots_revoke(e, memory_holder, REVOKED_MAX_MEMORY);
    return memory > cache_limit(e) && snapshots_revoke(e, memory_holder, REVOKED_CACHE_SIZE);
}

void retention_enforce(vel_engine *e) {
    engine_requires_lock(e);
    while (revoke_one(e)) {}
}

uint64_t retention_free_disk(vel_engine *e) {
    uint64_t freed = log_free_retired(&e->log, &e->commit_lock);
    for (bool revoked = true; revoked && atomic_get_seq(&e->log.retired_bytes);) {
        revoked = snapshots_revoke(e, disk_holder, REVOKED_DISK_FULL);
        snapshots_drain(e, DRAIN_NS);
        freed += log_free_retired(&e->log, &e->commit_lock);
    }
    return freed;
}

/* Whether the next segment and the next output of compaction may not fit. */
static bool is_short_of_space(vel_engine *e) {
    commit_lock_take(&e->commit_lock);
    uint64_t needed = 2 * log_segment_size(&e->log);
    commit_lock_release(&e->commit_lock);
    return file_system_free(e->directory->fd) < needed;
}

uint64_t retention_trim_disk(vel_engine *e) {
    uint64_t freed = log_free_retired(&e->log, &e->commit_lock);
    if (atomic_get_seq(&e->log.retired_bytes) && is_short_of_space(e))
        freed += retention_free_disk(e);
    return freed;
}

/* --- retaining -------------------------------------------------------------------------------- */

static bool is_switched_off;  /* atomic */

void retention_switch_off(bool off) { atomic_set_relaxed(&is_switched_off, off); }

static bool is_copied(const vel_engine *e, const uint8_t *block) {
    if (!e->directory) return true;
    if (block_is_cold(e, block)) return false;
    uint64_t budget = engine_evicts(e) ? e->cache.budget : e->options.max_memory;
    uint64_t memory = atomic_get_relaxed(&e->snapshots.memory);
    return !budget || memory + record_size(block_record(e, block)) <= budget / COPIES_SHARE;
}

static vel_status add_record(vel_engine *e, vel_collection *c, hashed_id id,
                             retained_change change) {
    const uint8_t *block = slab_at(&e->slab, change.old);
    if (is_copied(e, block))
        return versions_add_copy(&e->snapshots, &c->versions, id.hash, block_record(e, block));
    uint64_t header = block_header(block);
    return versions_add_reference(&e->snapshots, &c->versions, id, change.old_stamp,
                                  log_segment_to_retain(&e->log, header & BLOCK_ADDRESS), header);
}

/* Older views see a live record only if the newest one does. */
static vel_status add_versions(vel_engine *e, vel_collection *c, hashed_id id,
                               retained_change change) {
    const vel_view *view = c->views;
    while (view && snapshot_has_ended(view->snapshot)) view = view->older;
    if (!view || atomic_get_relaxed(&is_switched_off)) return VEL_OK;
    vel_horizon newest = view->snapshot->horizon, markers = {newest.serial, MARKER_STAMP};
    vel_status status = VEL_OK;
    bool has_markers = e->snapshots.markers_end > newest.serial;
    if (change.old && change.old_stamp <= newest.stamp &&
        !(has_markers && versions_find(c->versions, newest, id)))
        status = add_record(e, c, id, change);
    if (!status && change.new_stamp <= newest.stamp && !versions_find(c->versions, markers, id))
        status = versions_add_reference(&e->snapshots, &c->versions, id, MARKER_STAMP, NULL, 0);
    return status;
}

void retention_add(vel_engine *e, const vel_write *w, retained_change change) {
    engine_requires_lock(e);
    hashed_id id = {w->hash, w->id, w->id_size};
    snapshot_list_lock(&e->snapshots);
    vel_status status = add_versions(e, w->collection, id, change);
    pthread_mutex_unlock(&e->snapshots.lock);
    if (status) snapshots_revoke_all(e, REVOKED_NO_MEMORY);
    retention_enforce(e);
}
