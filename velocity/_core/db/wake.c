/* wake.c: see wake.h. */
#include "db/wake.h"

#include "db/engine.h"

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

void background_wake_compactor(vel_engine *e) {
    wake(e, &e->compaction_requested, &e->compactor_wake, &e->compactor_started);
}

void background_request_merge(vel_engine *e) {
    wake(e, &e->merge_requested, &e->compactor_wake, &e->compactor_started);
}

void background_request_compression(vel_engine *e) {
    wake(e, &e->compression_requested, &e->compactor_wake, &e->compactor_started);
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

void background_unlock_filled(vel_engine *e) {
    bool requested = (!e->options.bounded || e->cache.budget > CACHE_SMALL) &&
                background_request_region(e);
    pthread_mutex_unlock(&e->commit_lock);
    if (requested) background_wake_preallocator(e);
}

bool background_wait_space(vel_engine *e, uint64_t *seen) {
    pthread_mutex_lock(&e->wake_lock);
    uint64_t pass = e->passes_begun + 1;  /* the first pass that sees the current garbage */
    wake_locked(e, &e->compaction_requested, &e->compactor_wake, e->compactor_started);
    e->space_waiters++;
    while (!e->stop && e->reclaim_count == *seen && e->passes_ended < pass)
        pthread_cond_wait(&e->space_wake, &e->wake_lock);
    e->space_waiters--;
    bool reclaimed = e->reclaim_count != *seen;
    *seen = e->reclaim_count;
    pthread_mutex_unlock(&e->wake_lock);
    return reclaimed;
}

void background_notify_pass(vel_engine *e, pass_event event) {
    leaf_lock(&e->wake_lock);
    if (event == PASS_BEGINS) e->passes_begun++;
    else if (event == PASS_ENDS) e->passes_ended++;
    else e->reclaim_count++;
    pthread_cond_broadcast(&e->space_wake);
    pthread_mutex_unlock(&e->wake_lock);
}

void changes_wake(vel_engine *e) {
    leaf_lock(&e->watch_lock);
    pthread_cond_broadcast(&e->watch_wake);
    pthread_mutex_unlock(&e->watch_lock);
}
