/* purge.c: see purge.h. */
#include "checkpoint/purge.h"

#include "base/report.h"
#include "checkpoint/checkpoint.h"

#include <unistd.h>

#define LOCK_POLL_US 1000
#define LOCK_POLLS 5000
#define KEYS_MIN 4096u

static bool are_lost(const vel_engine *e) { return atomic_get_relaxed(&e->keyspaces.lost); }

static bool are_mostly_deleted(vel_engine *e) {
    uint64_t keys = runs_measure(e->keyspaces.runs).keys;
    return keys > KEYS_MIN && checkpoint_live_keys(e) < keys / 4;
}

/* Runs are left over if no run manifest was stored without them. The old one must go first. */
static void remove_obsolete(vel_engine *e) {
    uint32_t count = 0;
    for (vel_runs *r = e->keyspaces.runs; r < e->keyspaces.runs + RUN_GROUPS; r++) {
        pthread_mutex_lock(&r->lock);
        count += r->obsolete_count;
        pthread_mutex_unlock(&r->lock);
    }
    if (!count) return;
    run_manifest_remove(e->directory);
    atomic_set_relaxed(&e->keyspaces.stale, true);
    checkpoint_remove_obsolete(e);
}

/* A merge can only remove the keys whose deletion has been flushed. */
static vel_status flush_and_merge(vel_engine *e, vel_error *error) {
    if (!checkpoint_take_now(e))
        return file_fail(error, ENOSPC, e->directory->path, "write an index file");
    (void)checkpoint_merge_all(e, RUN_GROUP_KEYDIRS, error);  /* it has neither ids nor values */
    vel_status status = checkpoint_merge_all(e, RUN_GROUP_TREES, error);
    checkpoint_take(e);
    remove_obsolete(e);
    return status;
}

/* Load the live keys from the documents, and remove the runs. This needs memory instead of disk
 * space, and blocks the writers. *error has the reason, unless the runs are lost. */
static vel_status rebuild(vel_engine *e, vel_error *error) {
    commit_lock_take(&e->commit_lock);
    if (are_lost(e)) snprintf(error->what, sizeof error->what, "%s", e->keyspaces.text);
    vel_status status = checkpoint_rebuild(e, error);
    commit_lock_release(&e->commit_lock);
    if (status) return status;
    remove_obsolete(e);
    return flush_and_merge(e, error);
}

static vel_status purge(vel_engine *e, vel_error *error) {
    /* Without runs, the keys of a deleted document cancel out when they are flushed. */
    if (atomic_get_acquire(&e->keyspaces.waiting) || !keyspaces_most_runs(&e->keyspaces))
        return VEL_OK;
    vel_status status = flush_and_merge(e, error);
    bool no_space = status && file_error_is_disk_full(error);
    return are_lost(e) || (no_space && are_mostly_deleted(e)) ? rebuild(e, error) : status;
}

vel_status purge_runs(vel_engine *e, vel_error *error) {
    pthread_mutex_lock(&e->checkpoint_lock);
    vel_status status = purge(e, error);
    pthread_mutex_unlock(&e->checkpoint_lock);
    if (!status || !file_error_is_disk_full(error)) return status;
    vel_report(REPORT_WARNING, e->directory->path,
               "the disk has no space for a copy of the index files, so they may still have the "
               "keys of deleted documents. Free disk space, then call compact() again");
    return VEL_OK;
}

void purge_runs_for_space(vel_engine *e) {
    if (!e->directory || e->options.read_only || atomic_get_relaxed(&e->log.failed)) return;
    for (int polls = 0; pthread_mutex_trylock(&e->checkpoint_lock); usleep(LOCK_POLL_US))
        if (++polls > LOCK_POLLS) return;
    remove_obsolete(e);
    bool is_short = file_system_free(e->directory->fd) / 2 < runs_measure(e->keyspaces.runs).bytes;
    if ((is_short || are_lost(e)) && !atomic_get_relaxed(&e->closing) && are_mostly_deleted(e))
        (void)purge(e, &(vel_error){0});  /* the next call repeats it */
    pthread_mutex_unlock(&e->checkpoint_lock);
}
