/* wake.c: see wake.h. */
#include "db/wake.h"

#include "base/thread.h"
#include "db/engine.h"
#include "platform/threads.h"

#include <unistd.h>

#define YIELD_US 20
#define RETRY_DELAY ((int64_t)1000000000)  /* ns */
#define CACHE_SMALL ((uint64_t)64 << 20)  /* below this, huge pages waste more than they gain */

void background_yield(void) { usleep(YIELD_US); }

/* If the thread is not started yet, wake the flusher, which starts it. Requires wake_lock. */
static void wake_locked(vel_engine *e, bool *requested, pthread_cond_t *cond, bool started) {
    *requested = true;
    pthread_cond_signal(started ? cond : &e->flusher_wake);
}

static void wake(vel_engine *e, bool *requested, pthread_cond_t *cond, const bool *started) {
    leaf_lock(&e->wake_lock);
    wake_locked(e, requested, cond, !started || *started);
    pthread_mutex_unlock(&e->wake_lock);
}

void background_wake_flusher(vel_engine *e) {
    wake(e, &e->flush_requested, &e->flusher_wake, NULL);
}

/* Requires wake_lock. */
static void request_pass(vel_engine *e, unsigned demand) {
    e->space_demand |= demand;
    wake_locked(e, &e->compaction_requested, &e->compactor_wake, e->compactor_started);
}

void background_request_pass(vel_engine *e, unsigned demand) {
    leaf_lock(&e->wake_lock);
    request_pass(e, demand);
    pthread_mutex_unlock(&e->wake_lock);
}

void background_wake_preallocator(vel_engine *e) {
    wake(e, &e->preallocation_requested, &e->preallocator_wake, &e->preallocator_started);
}

void background_wake_checkpointer(vel_engine *e) {
    wake(e, &e->checkpoint_requested, &e->checkpointer_wake, &e->checkpointer_started);
}

void background_retry_later(vel_engine *e) {
    leaf_lock(&e->wake_lock);
    e->retry_at = clock_monotonic_ns() + RETRY_DELAY;
    pthread_cond_signal(e->preallocator_started ? &e->preallocator_wake : &e->flusher_wake);
    pthread_mutex_unlock(&e->wake_lock);
}

/* Wait until a sync is due. Returns false at shutdown. */
static bool syncer_wait(vel_engine *e) {
    pthread_mutex_lock(&e->wake_lock);
    while (!e->stop && !e->sync_at) pthread_cond_wait(&e->syncer_wake, &e->wake_lock);
    for (int64_t left; !e->stop && (left = e->sync_at - clock_monotonic_ns()) > 0;)
        cond_wait_ns(&e->syncer_wake, &e->wake_lock, left);
    e->sync_at = 0;
    bool stop = e->stop;
    pthread_mutex_unlock(&e->wake_lock);
    return !stop;
}

static void *syncer_main(void *argument) {
    platform_name_thread("vel-sync");
    vel_engine *e = argument;
    vel_error error;
    while (syncer_wait(e)) {
        commit_lock_interleave(&e->commit_lock);  /* after the last write that has requested it */
        uint64_t seq = e->log.seq;
        commit_lock_release(&e->commit_lock);
        /* A failure is recorded in the log. The flusher retries a transient one. */
        (void)log_sync(&e->log, &e->commit_lock, seq, &error);
    }
    return NULL;
}

bool background_request_sync(vel_engine *e) {
    engine_requires_lock(e);
    leaf_lock(&e->wake_lock);
    if (!e->syncer_started && !e->stop)
        e->syncer_started = !thread_start(&e->syncer, syncer_main, e);
    bool runs = e->syncer_started && !e->stop;
    if (runs && !e->sync_at) {
        e->sync_at = clock_monotonic_ns() + e->options.flush_interval;
        pthread_cond_signal(&e->syncer_wake);
    }
    pthread_mutex_unlock(&e->wake_lock);
    return runs;
}

void background_unlock_filled(vel_engine *e) {
    bool requested = (!engine_evicts(e) || e->cache.budget > CACHE_SMALL) &&
                background_request_region(e);
    commit_lock_release(&e->commit_lock);
    if (requested) background_wake_preallocator(e);
}

bool background_wait_space(vel_engine *e, unsigned demand, uint64_t *seen) {
    pthread_mutex_lock(&e->wake_lock);
    uint64_t pass = e->passes_begun + 1;  /* the first pass that sees the current garbage */
    if (e->reclaim_count == *seen) request_pass(e, demand);
    while (!e->stop && e->reclaim_count == *seen && e->passes_ended < pass)
        pthread_cond_wait(&e->space_wake, &e->wake_lock);
    bool reclaimed = e->reclaim_count != *seen;
    *seen = e->reclaim_count;
    pthread_mutex_unlock(&e->wake_lock);
    return reclaimed;
}

unsigned background_begin_pass(vel_engine *e) {
    leaf_lock(&e->wake_lock);
    unsigned demand = e->space_demand;
    e->space_demand = 0;
    e->passes_begun++;
    pthread_mutex_unlock(&e->wake_lock);
    return demand;
}

static void count_progress(vel_engine *e, uint64_t *counter) {
    leaf_lock(&e->wake_lock);
    ++*counter;
    pthread_cond_broadcast(&e->space_wake);
    pthread_mutex_unlock(&e->wake_lock);
}

void background_note_reclaimed(vel_engine *e) { count_progress(e, &e->reclaim_count); }
void background_end_pass(vel_engine *e) { count_progress(e, &e->passes_ended); }
