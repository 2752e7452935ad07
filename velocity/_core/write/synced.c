/* synced.c: waits until writes are durable. See apply.h. */
#include "write/apply.h"

#include "db/wake.h"
#include "log/manifest.h"
#include "write/undo.h"

vel_status engine_wait_synced(vel_engine *e, uint64_t seq, vel_error *error) {
    if (!e->options.sync_writes || !seq) return VEL_OK;
    vel_status status = log_sync(&e->log, &e->commit_lock, seq, error);
    if (status < 0) {
        /* The failure may come from a thread that was not the sync leader. Wait for the sync in
         * progress: if it succeeds, the writes that it covers are acknowledged. */
        sync_queue_enter(&e->log.syncs, UINT64_MAX, &e->log.durable_seq, &e->log.failed);
        if (atomic_get_acquire(&e->log.durable_seq) >= seq) {
            status = VEL_OK;
        } else {
            commit_lock_take(&e->commit_lock);
            engine_undo(e);
            log_discard(&e->log);
            commit_lock_release(&e->commit_lock);
        }
        sync_queue_leave(&e->log.syncs, &e->log.durable_seq, &e->log.failed);
    } else {
        changes_wake(e);
    }
    return status;
}

vel_status engine_flush(vel_engine *e, vel_error *error) {
    if (!e->directory || e->options.read_only) return VEL_OK;
    vel_status status = log_sync_all(&e->log, &e->commit_lock, error);
    if (!status && atomic_get_acquire(&e->log.failed)) return log_refuse(&e->log, error);
    return status ? status : log_check_exists(&e->log, &e->commit_lock, false, error);
}
