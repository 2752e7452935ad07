/* commit_lock.c: see commit_lock.h. */
#include "base/commit_lock.h"

void commit_lock_open(vel_commit_lock *l) {
    memset(l, 0, sizeof *l);
    mutex_begin(&l->mutex);
    cond_init(&l->turns_taken);
    cond_init(&l->finished);
}

void commit_lock_close(vel_commit_lock *l) {
    pthread_cond_destroy(&l->finished);
    pthread_cond_destroy(&l->turns_taken);
    pthread_mutex_destroy(&l->mutex);
}

void commit_lock_await_finish(vel_commit_lock *l) {
    while (l->suspended) pthread_cond_wait(&l->finished, &l->mutex);
}

void commit_lock_wait(vel_commit_lock *l, pthread_cond_t *condition) {
    pthread_cond_wait(condition, &l->mutex);
    commit_lock_await_finish(l);
}

void commit_lock_suspend(vel_commit_lock *l) {
    l->suspended = true;
    l->turns = atomic_get_relaxed(&l->waiting);
    pthread_mutex_unlock(&l->mutex);
}

void commit_lock_resume(vel_commit_lock *l) {
    pthread_mutex_lock(&l->mutex);
    while (l->turns) pthread_cond_wait(&l->turns_taken, &l->mutex);
    l->suspended = false;
}

void commit_lock_finish(vel_commit_lock *l) {
    /* The deferred threads count as waiting at once, because the next holder may overtake them. */
    atomic_add_relaxed(&l->waiting, l->deferred);
    l->deferred = 0;
    l->finishes++;
    pthread_cond_broadcast(&l->finished);
}

/* A thread that counts as waiting has got the mutex. */
static void take_turn(vel_commit_lock *l) {
    atomic_add_relaxed(&l->waiting, -1);
    if (l->turns && !--l->turns) pthread_cond_signal(&l->turns_taken);
}

void commit_lock_interleave(vel_commit_lock *l) {
    assert_may_block();
    if (!pthread_mutex_trylock(&l->mutex)) return;
    atomic_add_relaxed(&l->waiting, 1);
    pthread_mutex_lock(&l->mutex);
    take_turn(l);
}

void commit_lock_defer(vel_commit_lock *l) {
    uint32_t finishes = l->finishes;
    l->deferred++;
    while (l->finishes == finishes) pthread_cond_wait(&l->finished, &l->mutex);
    take_turn(l);
}
