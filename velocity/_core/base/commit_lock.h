/* commit_lock.h: the lock that serializes the writers of an engine.
 *
 * A holder that has much to do can *suspend* its work, and resume it later. To most threads the
 * lock stays held, so they never see unfinished work. Only commit_lock_interleave acquires it in
 * between, for work that is independent of the holder's. db/yield.h defines which work that is.
 *
 * The threads that a holder has kept out are *ahead* of the next one that would suspend, so that a
 * series of such holders cannot starve them.
 *
 * Threads: `mutex` guards all fields but `waiting`.
 */
#ifndef VEL_COMMIT_LOCK_H
#define VEL_COMMIT_LOCK_H

#include "base/base.h"

typedef struct {
    pthread_mutex_t mutex;
    bool suspended;     /* another thread has the mutex only to interleave */
    uint32_t waiting;   /* atomic: threads that wait for the mutex to interleave */
    uint32_t turns;     /* those that get it before the holder resumes */
    uint32_t kept_out;  /* threads in commit_lock_await_finish */
    uint32_t ahead;     /* while there are any, no holder may begin work that it would suspend */
    uint32_t finishes;  /* calls of commit_lock_finish */
    pthread_cond_t turns_taken, changed;
} vel_commit_lock;

void commit_lock_open(vel_commit_lock *l);
void commit_lock_close(vel_commit_lock *l);

/* --- exclusive holders ------------------------------------------------------------------------ */

/* Wait until the lock is exclusive. Requires: the mutex. */
void commit_lock_await_finish(vel_commit_lock *l);

VEL_INLINE void commit_lock_take(vel_commit_lock *l) {
    pthread_mutex_lock(&l->mutex);
    if (vel_unlikely(l->suspended)) commit_lock_await_finish(l);
}
VEL_INLINE void commit_lock_release(vel_commit_lock *l) { pthread_mutex_unlock(&l->mutex); }
/* Take the lock if it is free, and return whether it was. */
VEL_INLINE bool commit_lock_try(vel_commit_lock *l) {
    if (pthread_mutex_trylock(&l->mutex)) return false;
    if (vel_likely(!l->suspended)) return true;
    commit_lock_release(l);
    return false;
}
/* commit_lock_take. With `nonblock`, returns VEL_BUSY if the lock is held. */
VEL_INLINE vel_status commit_lock_acquire(vel_commit_lock *l, bool nonblock) {
    if (nonblock) return commit_lock_try(l) ? VEL_OK : VEL_BUSY;
    commit_lock_take(l);
    return VEL_OK;
}
/* Release the lock until a condition is signaled, as pthread_cond_wait does. */
void commit_lock_wait(vel_commit_lock *l, pthread_cond_t *condition);

/* Wait until no holder is suspended, and stay ahead until commit_lock_allow_suspension. This is for
 * a thread that needs the exclusive lock while it holds another, which interleaving threads need.
 * Requires for both: the lock is not held. */
void commit_lock_prevent_suspension(vel_commit_lock *l);
void commit_lock_allow_suspension(vel_commit_lock *l);

/* --- suspending ------------------------------------------------------------------------------- */

/* commit_lock_take, after the threads that are ahead. */
void commit_lock_take_last(vel_commit_lock *l);
VEL_INLINE bool commit_lock_may_suspend(const vel_commit_lock *l) {
    return !l->suspended && !l->ahead;
}
/* Whether a thread waits to interleave. */
VEL_INLINE bool commit_lock_is_wanted(const vel_commit_lock *l) {
    return atomic_get_relaxed(&l->waiting);
}
/* Let other threads interleave. The caller must not use what the lock guards until it resumes. */
void commit_lock_suspend(vel_commit_lock *l);
/* Take the mutex again, after as many threads have had it as were waiting at the suspension. */
void commit_lock_resume(vel_commit_lock *l);
/* Wake the threads that the suspensions have kept out. Call it before the lock is released. */
void commit_lock_finish(vel_commit_lock *l);

/* --- interleaving ----------------------------------------------------------------------------- */

/* Take the lock when it is free or suspended. Release it with commit_lock_release. */
void commit_lock_interleave(vel_commit_lock *l);

#endif
