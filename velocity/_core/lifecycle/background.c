/* background.c: see background.h. */
#include "lifecycle/background.h"

#include "base/report.h"
#include "base/thread.h"
#include "checkpoint/checkpoint.h"
#include "checkpoint/hot_set.h"
#include "checkpoint/purge.h"
#include "compaction/compaction.h"
#include "db/cache_growth.h"
#include "db/wake.h"
#include "ddl/catalog_change.h"
#include "keydir/evict.h"
#include "platform/threads.h"
#include "query/column_cache.h"
#include "write/ids.h"
#include "write/lock_free.h"
#include "write/reap.h"
#include "write/throttle.h"

/* The longest wait for an expiry, in ns, because the wall clock may be adjusted. */
#define REAP_CHECK_MAX ((int64_t)1000000000)
#define TRIM_AFTER ((int64_t)1000000000)    /* ns */
#define REVIEW_AFTER ((int64_t)5000000000)  /* ns, while compaction has postponed work */
#define BUFFER_IDLE ((int64_t)3000000000)   /* ns without a pass */
#define PAUSE_MAX ((int64_t)250000000)      /* ns; see compactor_pause */
#define PAUSE_FACTOR 8
#define CONTAINER_POLL ((int64_t)100000000)       /* ns between checks of an outgrown container */
#define OPEN_POLL ((int64_t)5000000)              /* ns between checks that the indexes are open */
#define SAVE_INTERVAL_MIN ((int64_t)1000000000)   /* ns; doubles up to the maximum */
#define SAVE_INTERVAL_MAX ((int64_t)60000000000)

/* When the flusher must next reap, or INT64_MAX. In a deterministic engine the log does that. */
static int64_t next_reap(const vel_engine *e) {
    return e->options.deterministic ? INT64_MAX : engine_next_expiry(e);
}

/* Nanoseconds until the flusher has work: 0 for now, -1 if none is pending. Sets flusher_idle
 * accordingly, under the lock that writers hold. *is_synced: a log has nothing to sync. */
static int64_t flusher_delay(vel_engine *e, bool reap_failed, bool *is_synced) {
    int64_t delay = -1, next = next_reap(e);
    commit_lock_take(&e->commit_lock);
    bool dirty = e->directory && e->log.seq > atomic_get_relaxed(&e->log.durable_seq) &&
                 !atomic_get_relaxed(&e->log.failed);
    bool trims = e->slab.trims || slab_is_open(&e->overflow) || lock_free_has_stock(e);
    /* Without a log, a write wakes the flusher only to trim memory, and not if a trim is
     * pending. */
    e->flusher_idle = !dirty && (e->directory || !trims);
    commit_lock_release(&e->commit_lock);
    *is_synced = e->directory && !dirty;
    if (trims) delay = TRIM_AFTER;
    if (dirty) delay = e->options.flush_interval;
    if (next != INT64_MAX && !atomic_get_relaxed(&e->log.failed)) {
        int64_t left = next - clock_wall_ns();
        if (left > REAP_CHECK_MAX) left = REAP_CHECK_MAX;
        if (left < 0) left = reap_failed ? REAP_CHECK_MAX : 0;
        if (delay < 0 || left < delay) delay = left;
    }
    return delay;
}

/* Store a manifest that lists newly sealed segments, so that the next open has less to read. */
static void update_manifest(vel_engine *e, uint64_t *stored) {
    vel_error error;
    uint64_t sealed = atomic_get_relaxed(&e->log.seal_count);
    if (sealed == *stored || pthread_mutex_trylock(&e->catalog_lock)) return;
    if (!catalog_store(e, &error)) *stored = sealed;
    pthread_mutex_unlock(&e->catalog_lock);
}

/* Returns true if reaping failed, so that it is retried after a delay rather than immediately. */
static bool flusher_work(vel_engine *e, uint64_t *stored) {
    vel_error error;
    bool more, reap_failed;
    if (e->directory) {
        /* A failure puts the log in the failed state; health and the next write report it. */
        (void)log_sync_all(&e->log, &e->commit_lock, &error);
        /* In sync_writes mode, announce the writes of background threads, which await no sync. */
        if (e->options.sync_writes) changes_wake(e);
        (void)log_seal(&e->log, &e->commit_lock, false, &error);
        catalog_rewind_stamps(e);
        update_manifest(e, stored);
    }
    /* Documents still due at this deadline are reaped after the next sync, which others wait
     * for. */
    int64_t end = clock_monotonic_ns() + e->options.flush_interval;
    do {
        reap_failed = engine_reap(e, clock_wall_ns(), &more, &error) != VEL_OK;
        if (more) background_yield();
    } while (more && !atomic_get_relaxed(&e->closing) && clock_monotonic_ns() < end);
    commit_lock_take(&e->commit_lock);
    evict_if_needed(e);
    lock_free_trim(e);
    epoch_collect(&e->limbo, &e->slab);
    slab_trim(&e->slab);
    ids_trim(e);
    commit_lock_release(&e->commit_lock);
    buffers_trim();
    if (checkpoint_is_due(e)) background_wake_checkpointer(e);
    return reap_failed;
}

/* Free the columns that have not been read recently. *checked_at is the time of the last check. */
static void trim_columns(vel_engine *e, int64_t *checked_at) {
    int64_t now = clock_monotonic_ns();
    if (!atomic_get_relaxed(&e->column_memory) || now - *checked_at < COLUMN_CACHE_IDLE) return;
    column_cache_trim(e, now - COLUMN_CACHE_IDLE);
    *checked_at = now;
}

/* The active segment of a small database with a high write rate could be rewritten constantly. The
 * compactor therefore pauses in proportion to `took`, that pass's duration in ns, unless a full
 * segment is written. */
static void compactor_pause(vel_engine *e, int64_t took) {
    uint64_t sealed = atomic_get_relaxed(&e->log.seal_count);
    int64_t left = took < PAUSE_MAX / PAUSE_FACTOR ? PAUSE_FACTOR * took : PAUSE_MAX;
    int64_t end = clock_monotonic_ns() + left;
    pthread_mutex_lock(&e->wake_lock);
    while (!e->stop && !e->space_demand && !throttle_is_on(e) &&
           atomic_get_relaxed(&e->log.seal_count) == sealed &&
           (left = end - clock_monotonic_ns()) > 0)
        cond_wait_ns(&e->compactor_wake, &e->wake_lock, left);
    pthread_mutex_unlock(&e->wake_lock);
}

/* Returns whether a pass is requested before the timeout or shutdown. Requires wake_lock. */
static bool compactor_wait(vel_engine *e, int64_t timeout) {
    int64_t left, end = clock_monotonic_ns() + timeout;
    while (!e->stop && !e->compaction_requested && (left = end - clock_monotonic_ns()) > 0)
        cond_wait_ns(&e->compactor_wake, &e->wake_lock, left);
    return !e->stop && e->compaction_requested;
}

static void *compactor_main(void *argument) {
    platform_name_thread("vel-compact");
    vel_engine *e = argument;
    vel_error error;
    pass_result result;
    for (;;) {
        pthread_mutex_lock(&e->wake_lock);
        if (!compactor_wait(e, BUFFER_IDLE)) {
            pthread_mutex_unlock(&e->wake_lock);
            compaction_free_buffer(e);
            pthread_mutex_lock(&e->wake_lock);
        }
        while (!e->stop && !e->compaction_requested)
            pthread_cond_wait(&e->compactor_wake, &e->wake_lock);
        e->compaction_requested = false;
        bool stop = e->stop;
        pthread_mutex_unlock(&e->wake_lock);
        if (stop) return NULL;
        int64_t begun = clock_monotonic_ns();
        (void)compaction_run(e, 0, &result, &error);  /* the health checks report a failure */
        compaction_review(e);
        if (result.rolled) compactor_pause(e, clock_monotonic_ns() - begun);
    }
}

/* Map and prefault a slab region: the first touch of a huge page takes 0.2 ms or more. */
static void preallocate_region(vel_engine *e) {
    commit_lock_take(&e->commit_lock);
    bool requested = e->spare_requested;
    e->spare_requested = false;
    commit_lock_release(&e->commit_lock);
    uint8_t *base = requested ? slab_spare_map() : NULL;
    if (!base) return;
    commit_lock_take(&e->commit_lock);
    slab_spare_add(&e->slab, base);
    commit_lock_release(&e->commit_lock);
}

static void *checkpointer_main(void *argument) {
    platform_name_thread("vel-checkpoint");
    vel_engine *e = argument;
    for (;;) {
        pthread_mutex_lock(&e->wake_lock);
        while (!e->stop && !e->checkpoint_requested)
            pthread_cond_wait(&e->checkpointer_wake, &e->wake_lock);
        e->checkpoint_requested = false;
        bool stop = e->stop;
        pthread_mutex_unlock(&e->wake_lock);
        if (stop) return NULL;
        pthread_mutex_lock(&e->checkpoint_lock);
        checkpoint_run(e);
        pthread_mutex_unlock(&e->checkpoint_lock);
        purge_runs_for_space(e);
    }
}

/* Returns false at shutdown. */
static bool hot_set_sleep(vel_engine *e, int64_t duration) {
    int64_t left, end = clock_monotonic_ns() + duration;
    pthread_mutex_lock(&e->wake_lock);
    while (!e->stop && (left = end - clock_monotonic_ns()) > 0)
        cond_wait_ns(&e->hot_set_wake, &e->wake_lock, left);
    bool stop = e->stop;
    pthread_mutex_unlock(&e->wake_lock);
    return !stop;
}

/* The first saves come sooner, because the cache changes most after a start. Once they are over,
 * the program is not short-lived, and stops keeping the list of a larger cache. */
static void *hot_set_main(void *argument) {
    platform_name_thread("vel-hot-set");
    vel_engine *e = argument;
    do {  /* the Python layer is still opening the indexes, and must not wait for commit_lock */
        if (!hot_set_sleep(e, OPEN_POLL)) return NULL;
    } while (atomic_get_acquire(&e->keyspaces.waiting));
    hot_set_load(e);
    for (int64_t interval = SAVE_INTERVAL_MIN; interval < SAVE_INTERVAL_MAX; interval *= 2) {
        if (!hot_set_sleep(e, interval)) return NULL;
        hot_set_save(e);
    }
    e->hot_set.overflowed = false;
    while (hot_set_sleep(e, SAVE_INTERVAL_MAX)) hot_set_save(e);
    return NULL;
}

/* Each step that fails again schedules the next retry. */
static void retry_failures(vel_engine *e) {
    vel_error error;
    if (!e->directory || atomic_get_acquire(&e->log.failed)) return;
    log_retry_listing(&e->log, &e->commit_lock);
    commit_lock_take(&e->commit_lock);
    bool manifest_failed = e->catalog_text[0];
    commit_lock_release(&e->commit_lock);
    if (manifest_failed) (void)catalog_store(e, &error);
    if (!log_probe_space(&e->log, &e->commit_lock)) background_retry_later(e);
    compaction_retry(e);
}

/* Wait for work, shutdown or the next check of the container. Returns whether a retry is due.
 * Requires wake_lock. */
static bool preallocator_wait(vel_engine *e) {
    for (;;) {
        int64_t left = e->retry_at - clock_monotonic_ns();
        if (e->retry_at && left <= 0) return true;
        if (e->stop || e->preallocation_requested) return false;
        if (cache_has_outgrown(e)) {
            cond_wait_ns(&e->preallocator_wake, &e->wake_lock, CONTAINER_POLL);
            return false;
        }
        if (e->retry_at) cond_wait_ns(&e->preallocator_wake, &e->wake_lock, left);
        else pthread_cond_wait(&e->preallocator_wake, &e->wake_lock);
    }
}

static void start_requested(vel_engine *e);

static void *preallocator_main(void *argument) {
    platform_name_thread("vel-preallocate");
    vel_engine *e = argument;
    for (;;) {
        pthread_mutex_lock(&e->wake_lock);
        start_requested(e);  /* the flusher may be in a long sync */
        bool retries = preallocator_wait(e), preallocates = e->preallocation_requested;
        bool stop = e->stop;
        if (retries) e->retry_at = 0;
        e->preallocation_requested = false;
        pthread_mutex_unlock(&e->wake_lock);
        if (stop) return NULL;
        if (retries) retry_failures(e);
        checkpoint_shrink(e);
        if (!preallocates) continue;
        preallocate_region(e);
        if (e->directory) log_preallocate(&e->log, &e->commit_lock);
        compaction_review(e);  /* a fast writer gets far between two syncs */
    }
}

/* Start the other threads on their first request, so that an idle database has one thread. A thread
 * that fails to start is retried on its next request. Requires wake_lock. */
static void start_requested(vel_engine *e) {
    if (e->stop) return;
    if (e->compaction_requested && !e->compactor_started) {
        e->compactor_started = !thread_start(&e->compactor, compactor_main, e);
        if (!e->compactor_started) {  /* release the writers that wait for a pass */
            e->passes_ended = ++e->passes_begun;
            pthread_cond_broadcast(&e->space_wake);
        }
    }
    if ((e->preallocation_requested || e->retry_at) && !e->preallocator_started)
        e->preallocator_started = !thread_start(&e->preallocator, preallocator_main, e);
    if (e->checkpoint_requested && !e->checkpointer_started)
        e->checkpointer_started = !thread_start(&e->checkpointer, checkpointer_main, e);
}

/* After a write wakes the idle flusher, let more writes accumulate for one flush interval, or until
 * a document expires. Requires wake_lock. */
static void wait_for_more_writes(vel_engine *e) {
    int64_t left, end = clock_monotonic_ns() + e->options.flush_interval;
    while (!e->stop && (left = end - clock_monotonic_ns()) > 0) {
        start_requested(e);
        int64_t next = next_reap(e);
        int64_t until = next == INT64_MAX ? left : next - clock_wall_ns();
        if (until <= 0) return;
        cond_wait_ns(&e->flusher_wake, &e->wake_lock, until < left ? until : left);
    }
}

/* Wait for the timeout, a request or shutdown, starting any threads that are requested. Returns
 * whether it timed out; a negative delay means no timeout. Requires wake_lock. */
static bool flusher_wait(vel_engine *e, int64_t delay) {
    int64_t left = delay, end = clock_monotonic_ns() + delay;
    for (;;) {
        start_requested(e);
        if (e->stop || e->flush_requested) return false;
        if (delay < 0) {
            pthread_cond_wait(&e->flusher_wake, &e->wake_lock);
        } else {
            if (left <= 0) return true;
            cond_wait_ns(&e->flusher_wake, &e->wake_lock, left);
            left = end - clock_monotonic_ns();
        }
    }
}

/* Trim the log at intervals. *checked_at is the time of the last check. Returns false unless it
 * has found nothing left to trim. */
static bool trim_log(vel_engine *e, int64_t *checked_at) {
    int64_t now = clock_monotonic_ns();
    if (!e->directory) return true;
    if (now - *checked_at < TRIM_AFTER) return false;
    *checked_at = now;
    return log_trim(&e->log, &e->commit_lock);
}

/* How long the flusher sleeps if there is nothing to sync or reap, in ns; -1: until it is woken. */
static int64_t upkeep_delay(const vel_engine *e, bool trimmed, bool postponed) {
    if (!trimmed) return TRIM_AFTER;
    if (postponed) return REVIEW_AFTER;
    return atomic_get_relaxed(&e->column_memory) ? COLUMN_CACHE_IDLE : -1;
}

static void *flusher_main(void *argument) {
    platform_name_thread("vel-flush");
    vel_engine *e = argument;
    bool reap_failed = false, trimmed = true, postponed = false;
    uint64_t stored = 0;
    int64_t columns_checked_at = 0, log_checked_at = clock_monotonic_ns();
    for (;;) {
        trim_columns(e, &columns_checked_at);
        bool is_synced;
        int64_t delay = flusher_delay(e, reap_failed, &is_synced);
        int64_t wait = delay < 0 ? upkeep_delay(e, trimmed, postponed) : delay;
        pthread_mutex_lock(&e->wake_lock);
        bool is_woken = !flusher_wait(e, wait), has_work = is_woken || delay >= 0;
        e->flush_requested = false;
        if (is_woken && is_synced) wait_for_more_writes(e);
        bool stop = e->stop;
        pthread_mutex_unlock(&e->wake_lock);
        if (stop) return NULL;
        if (has_work) reap_failed = flusher_work(e, &stored);
        else buffers_trim();
        trimmed = trim_log(e, &log_checked_at) && !(has_work && e->directory);
        postponed = compaction_review(e);
    }
}

static void stop_threads(vel_engine *e) {
    pthread_mutex_lock(&e->wake_lock);
    e->stop = true;
    pthread_cond_broadcast(&e->flusher_wake);
    pthread_cond_broadcast(&e->compactor_wake);
    pthread_cond_broadcast(&e->preallocator_wake);
    pthread_cond_broadcast(&e->checkpointer_wake);
    pthread_cond_broadcast(&e->hot_set_wake);
    pthread_cond_broadcast(&e->syncer_wake);
    pthread_cond_broadcast(&e->space_wake);
    pthread_mutex_unlock(&e->wake_lock);
}

vel_status background_start(vel_engine *e, vel_error *error) {
    pthread_mutex_init(&e->wake_lock, NULL);
    cond_init(&e->flusher_wake);
    cond_init(&e->compactor_wake);
    cond_init(&e->preallocator_wake);
    cond_init(&e->checkpointer_wake);
    cond_init(&e->hot_set_wake);
    cond_init(&e->syncer_wake);
    cond_init(&e->space_wake);
    e->slab.has_preallocator = true;
    int failed = thread_start(&e->flusher, flusher_main, e);
    e->threads_started = !failed;
    if (!failed) return VEL_OK;
    return vel_fail(error, VEL_E_IO, failed, NULL, 0, "cannot start a background thread");
}

void background_start_hot_set(vel_engine *e) {
    atomic_set_relaxed(&e->hot_set.loading, true);
    e->hot_set_started = !thread_start(&e->hot_set_thread, hot_set_main, e);
    if (e->hot_set_started) return;
    atomic_set_relaxed(&e->hot_set.loading, false);
    vel_report(REPORT_WARNING, e->directory->path,
               "cannot start a background thread, so the hot set is neither loaded nor saved");
}

/* Calls that started earlier still run and read the thread state flags, so they are not reset. */
void background_stop(vel_engine *e) {
    if (!e->threads_started) return;
    stop_threads(e);
    pthread_join(e->flusher, NULL);
    if (e->compactor_started) pthread_join(e->compactor, NULL);
    if (e->preallocator_started) pthread_join(e->preallocator, NULL);
    if (e->checkpointer_started) pthread_join(e->checkpointer, NULL);
    if (e->hot_set_started) pthread_join(e->hot_set_thread, NULL);
    if (e->syncer_started) pthread_join(e->syncer, NULL);
}
