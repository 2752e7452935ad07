/* commit_lock.c: see commit_lock.h. */
#include "base/commit_lock.h"

void commit_lock_open(vel_commit_lock *l) {
    memset(l, 0, sizeof *l);
    mutex_begin(&l->mutex);
    cond_init(&l->turns_taken);
    cond_init(&l->changed);
}

void commit_lock_close(vel_commit_lock *l) {
    pthread_cond_destroy(&l->changed);
    pthread_cond_destroy(&l->turns_taken);
    pthread_mutex_destroy(&l->mutex);
}

/* --- the gate --------------------------------------------------------------------------------- */

void commit_lock_settle(vel_commit_lock *l) {
    if (!commit_lock_gate_is_open(l)) return;
    commit_lock_interleave(l);
    commit_lock_release(l);
}

bool commit_lock_try_settle(vel_commit_lock *l) {
    if (!commit_lock_gate_is_open(l)) return true;
    if (!commit_lock_try(l)) return false;
    commit_lock_release(l);
    return true;
}

/* --- exclusive holders ------------------------------------------------------------------------ */

static void stop_being_ahead(vel_commit_lock *l) {
    if (!--l->ahead) pthread_cond_broadcast(&l->changed);
}

void commit_lock_await_finish(vel_commit_lock *l) {
    if (!l->suspended) return;
    uint32_t finishes = l->finishes;
    l->kept_out++;
    while (l->finishes == finishes) pthread_cond_wait(&l->changed, &l->mutex);
    stop_being_ahead(l);
    commit_lock_close_gate(l);
}

void commit_lock_wait(vel_commit_lock *l, pthread_cond_t *condition) {
    pthread_cond_wait(condition, &l->mutex);
    commit_lock_await_finish(l);
    commit_lock_close_gate(l);
}

void commit_lock_prevent_suspension(vel_commit_lock *l) {
    commit_lock_take(l);
    l->ahead++;
    commit_lock_release(l);
}

void commit_lock_allow_suspension(vel_commit_lock *l) {
    commit_lock_take(l);
    stop_being_ahead(l);
    commit_lock_release(l);
}

/* --- suspending ------------------------------------------------------------------------------- */

void commit_lock_take_last(vel_commit_lock *l) {
    pthread_mutex_lock(&l->mutex);
    while (!commit_lock_may_suspend(l)) pthread_cond_wait(&l->changed, &l->mutex);
    commit_lock_close_gate(l);
}

void commit_lock_await_ahead(vel_commit_lock *l) {
    while (l->ahead && !l->suspended) pthread_cond_wait(&l->changed, &l->mutex);
    commit_lock_close_gate(l);
}

void commit_lock_suspend(vel_commit_lock *l) {
    vel_assert(commit_lock_may_suspend(l));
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
    l->ahead = l->kept_out;
    l->kept_out = 0;
    l->finishes++;
    pthread_cond_broadcast(&l->changed);
}

/* --- interleaving ----------------------------------------------------------------------------- */

static void wait_for_turn(vel_commit_lock *l) {
    atomic_add_relaxed(&l->waiting, 1);
    pthread_mutex_lock(&l->mutex);
    atomic_add_relaxed(&l->waiting, -1);
    if (l->turns && !--l->turns) pthread_cond_signal(&l->turns_taken);
}

void commit_lock_interleave(vel_commit_lock *l) {
    assert_may_block();
    if (pthread_mutex_trylock(&l->mutex)) wait_for_turn(l);
    commit_lock_close_gate(l);
}
