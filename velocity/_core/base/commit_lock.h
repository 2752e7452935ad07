/* commit_lock.h: the lock that serializes the writers of an engine.
 *
 * A holder that has much to do can *suspend* its work, and resume it later. To most threads the
 * lock stays held, so they never see unfinished work. Only commit_lock_interleave acquires it in
 * between, for work that is independent of the holder's. db/yield.h defines which work that is.
 *
 * The threads that a holder has kept out are *ahead* of the next one that would suspend, so that a
 * series of such holders cannot starve them.
 *
 * While a *gate* is open, some writes commit without the lock (write/lock_free.h). Every way to
 * acquire the lock closes the gate first, so its holder is the only writer.
 *
 * Threads: `mutex` guards all fields but `waiting`.
 */
#ifndef VEL_COMMIT_LOCK_H
#define VEL_COMMIT_LOCK_H

#include "base/base.h"

typedef struct vel_gate {
    void (*close)(struct vel_gate *gate);  /* called with the mutex; it never waits */
    void (*await_writers)(struct vel_gate *gate);
} vel_gate;

/* Wait for the writes that were running when the gate last closed, if there is one. They wait for
 * neither the lock nor the GIL, so the caller may hold both. */
VEL_INLINE void gate_await_writers(vel_gate *gate) {
    if (gate) gate->await_writers(gate);
}

typedef struct {
    pthread_mutex_t mutex;
    vel_gate *gate;     /* constant; NULL: every write takes the lock */
    bool gate_is_open;  /* atomic */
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

/* --- the gate --------------------------------------------------------------------------------- */

/* Once this returns false, all earlier commits are settled. Takes no lock. */
VEL_INLINE bool commit_lock_gate_is_open(const vel_commit_lock *l) {
    return vel_unlikely(atomic_get_seq(&l->gate_is_open));
}
/* These two require the mutex. */
VEL_INLINE void commit_lock_set_gate_open(vel_commit_lock *l, bool is_open) {
    atomic_set_seq(&l->gate_is_open, is_open);
}
VEL_INLINE void commit_lock_close_gate(vel_commit_lock *l) {
    if (vel_likely(!l->gate_is_open)) return;
    l->gate->close(l->gate);
    atomic_set_release(&l->gate_is_open, false);
}
/* commit_lock_try, but the gate stays as it is. Release it with commit_lock_release. */
VEL_INLINE bool commit_lock_try_mutex(vel_commit_lock *l) {
    if (pthread_mutex_trylock(&l->mutex)) return false;
    if (vel_likely(!l->suspended)) return true;
    pthread_mutex_unlock(&l->mutex);
    return false;
}
/* Settle all earlier commits. Requires: the lock is not held. */
void commit_lock_settle(vel_commit_lock *l);
/* Likewise, but it returns false instead of waiting. */
bool commit_lock_try_settle(vel_commit_lock *l);

/* --- exclusive holders ------------------------------------------------------------------------ */

/* Wait until the lock is exclusive. Requires: the mutex. */
void commit_lock_await_finish(vel_commit_lock *l);

VEL_INLINE void commit_lock_take(vel_commit_lock *l) {
    pthread_mutex_lock(&l->mutex);
    if (vel_unlikely(l->suspended)) commit_lock_await_finish(l);
    commit_lock_close_gate(l);
}
VEL_INLINE void commit_lock_release(vel_commit_lock *l) { pthread_mutex_unlock(&l->mutex); }
/* Take the lock if it is free, and return whether it was. */
VEL_INLINE bool commit_lock_try(vel_commit_lock *l) {
    if (!commit_lock_try_mutex(l)) return false;
    commit_lock_close_gate(l);
    return true;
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
/* Wait until no thread is ahead, or a holder is suspended. Requires: commit_lock_interleave. */
void commit_lock_await_ahead(vel_commit_lock *l);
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
