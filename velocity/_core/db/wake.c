/* wake.c: see wake.h. */
#include "db/wake.h"

#include "db/engine.h"

#include <unistd.h>

#define WAY_US 20
#define RETRY_DELAY ((int64_t)1000000000)  /* ns */
#define CACHE_SMALL ((uint64_t)64 << 20)  /* bytes: huge pages would waste more than they gain */

void background_give_way(void) { usleep(WAY_US); }

/* runs: a thread that was never wanted before is started by the flusher. Requires wake_lock. */
static void wake_locked(vel_engine *e, bool *wanted, pthread_cond_t *cond, bool runs) {
    *wanted = true;
    pthread_cond_signal(runs ? cond : &e->flusher_wake);
}

static void wake(vel_engine *e, bool *wanted, pthread_cond_t *cond, const bool *runs) {
    pthread_mutex_lock(&e->wake_lock);
    wake_locked(e, wanted, cond, !runs || *runs);
    pthread_mutex_unlock(&e->wake_lock);
}

void background_wake_flusher(vel_engine *e) { wake(e, &e->flush_wanted, &e->flusher_wake, NULL); }

void background_wake_compactor(vel_engine *e) {
    wake(e, &e->compaction_wanted, &e->compactor_wake, &e->compactor_runs);
}

void background_wake_preparer(vel_engine *e) {
    wake(e, &e->preparing_wanted, &e->preparer_wake, &e->preparer_runs);
}

void background_wake_checkpointer(vel_engine *e) {
    wake(e, &e->checkpoint_requested, &e->checkpointer_wake, &e->checkpointer_started);
}

void background_retry_later(vel_engine *e) {
    pthread_mutex_lock(&e->wake_lock);
    e->retry_at = clock_monotonic_ns() + RETRY_DELAY;
    pthread_cond_signal(e->preparer_runs ? &e->preparer_wake : &e->flusher_wake);
    pthread_mutex_unlock(&e->wake_lock);
}

void background_unlock_filled(vel_engine *e) {
    bool asks = (!e->options.bounded || e->cache.budget > CACHE_SMALL) && background_asks_region(e);
    pthread_mutex_unlock(&e->commit_lock);
    if (asks) background_wake_preparer(e);
}

bool background_wait_room(vel_engine *e, uint64_t *seen) {
    pthread_mutex_lock(&e->wake_lock);
    uint64_t pass = e->passes_begun + 1;  /* the first that knows of what is garbage by now */
    wake_locked(e, &e->compaction_wanted, &e->compactor_wake, e->compactor_runs);
    e->room_wanted++;
    while (!e->stop && e->rooms_made == *seen && e->passes_ended < pass)
        pthread_cond_wait(&e->room_wake, &e->wake_lock);
    e->room_wanted--;
    bool made = e->rooms_made != *seen;
    *seen = e->rooms_made;
    pthread_mutex_unlock(&e->wake_lock);
    return made;
}

void background_tell_pass(vel_engine *e, pass_event event) {
    pthread_mutex_lock(&e->wake_lock);
    if (event == PASS_BEGINS) e->passes_begun++;
    else if (event == PASS_ENDS) e->passes_ended++;
    else e->rooms_made++;
    pthread_cond_broadcast(&e->room_wake);
    pthread_mutex_unlock(&e->wake_lock);
}

void changes_wake(vel_engine *e) {
    pthread_mutex_lock(&e->watch_lock);
    pthread_cond_broadcast(&e->watch_wake);
    pthread_mutex_unlock(&e->watch_lock);
}
