/* deterministic.c: see deterministic.h. */
#include "write/deterministic.h"

#include "write/replica.h"

/* The log's time is earlier than the last timestamp. Tombstones must not appear to be older than
 * the cleaning of a segment (stamp.h), also after a crash. */
static vel_status step_back(vel_engine *e, int64_t now, vel_error *error) {
    commit_lock_take(&e->commit_lock);
    bool unsaved = stamp_step_back(e, now);
    commit_lock_release(&e->commit_lock);
    if (!unsaved) return VEL_OK;
    vel_status status = e->log.segment_synced(e->log.context, error);  /* stores the manifest */
    commit_lock_take(&e->commit_lock);
    e->stamps.unsaved = status != VEL_OK;
    commit_lock_release(&e->commit_lock);
    return status;
}

static vel_status apply_marked(vel_engine *e, vel_write *writes, size_t count, vel_choose choose,
                               void *context, int64_t now, int flags, vel_outcome *outcome,
                               vel_error *error) {
    vel_write *all = malloc((count + 1) * sizeof *all);
    if (!all) return VEL_E_NOMEM;
    memcpy(all, writes, count * sizeof *all);
    all[count] = *e->marker;
    vel_status status =
        apply_batch(e, all, count + 1, choose, context, now, flags, outcome, error);
    memcpy(writes, all, count * sizeof *all);
    free(all);
    return status;
}

vel_status apply_deterministic(vel_engine *e, vel_write *writes, size_t count, vel_choose choose,
                               void *context, int64_t now, int flags, vel_outcome *outcome,
                               vel_error *error) {
    if (!clock_is_fixed() || !engine_may_change(e)) return VEL_E_READ_ONLY;
    vel_status status = VEL_OK;
    if (e->directory && now < e->stamps.last)
        status = flags & APPLY_NONBLOCK ? VEL_BUSY : step_back(e, now, error);
    if (status) return status;
    for (size_t i = 0; i < count; i++) writes[i].checksum_change = 0;
    status = (e->marker ? apply_marked : apply_batch)(e, writes, count, choose, context, now, flags,
                                                      outcome, error);
    for (size_t i = 0; i < count && !status; i++)
        replica_add_checksum(e, writes[i].collection, writes[i].checksum_change);
    return status;
}
