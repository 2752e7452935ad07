/* obsolete.c: see obsolete.h. */
#include "compaction/obsolete.h"

#include "checkpoint/checkpoint.h"
#include "db/wake.h"
#include "ddl/catalog_change.h"
#include "log/retired.h"
#include "snapshot/retention.h"
#include "write/throttle.h"

vel_status obsolete_add(vel_engine *e, uint32_t from, uint32_t to, vel_segment *with) {
    engine_requires_lock(e);
    vel_log *log = &e->log;
    vel_segment *first = log->obsolete;
    uint64_t bytes = 0, live_bytes = 0, live_count = 0;
    for (uint32_t i = from; i < to; i++) {
        vel_segment *s = log->list[i];
        s->next_obsolete = first;
        first = s;
        bytes += s->allocated;
        live_bytes += s->live_bytes;
        live_count += s->live_count;
    }
    vel_status status = log_replace_segments(log, from, to, with);
    if (status) return status;
    log->obsolete = first;
    log->obsolete_bytes += bytes;
    log->defers_replacement = true;
    log->replacement = with;
    if (with) {
        with->live_bytes = live_bytes;
        with->live_count = live_count;
    }
    atomic_set_relaxed(&e->keyspaces.stale, true);
    return VEL_OK;
}

void obsolete_delete(vel_engine *e, int64_t *reclaimed) {
    uint64_t freed = retention_trim_disk(e);
    *reclaimed += (int64_t)freed;
    (void)directory_sync(e->directory, NULL);  /* the next open removes a file that reappears */
    log_fit_reserve(&e->log, &e->commit_lock);
    if (freed) background_note_reclaimed(e);
}

vel_status obsolete_remove(vel_engine *e, int64_t *reclaimed, vel_error *error) {
    throttle_await_syncs(e, true);
    checkpoint_await_manifest(e);
    log_end_deferral(&e->log, &e->commit_lock);
    vel_status status = catalog_sync_and_store(e, false, error);
    throttle_await_syncs(e, false);
    if (status) return status;
    commit_lock_take(&e->commit_lock);
    vel_log_map *maps = log_take_old_maps(&e->log);
    commit_lock_release(&e->commit_lock);
    epoch_wait();
    log_maps_free(maps);
    while (e->log.obsolete) {
        vel_segment *s = e->log.obsolete;
        commit_lock_take(&e->commit_lock);
        e->log.obsolete = s->next_obsolete;
        e->log.obsolete_bytes -= s->allocated;
        commit_lock_release(&e->commit_lock);
        log_retire(&e->log, &e->commit_lock, s);
    }
    obsolete_delete(e, reclaimed);
    return VEL_OK;
}
