/* latch.h: a reader-writer spin lock for critical sections of microseconds.
 *
 * Writers are already serialized by another lock, so a writer needs one atomic operation to lock
 * the latch and only a release store to unlock it. A pthread_rwlock is slower: each of its
 * operations drains the store buffer. Readers wait while the latch is write-locked. A writer waits
 * for the current readers and blocks new ones.
 *
 * A zeroed latch is unlocked. A thread that holds it must not wait for anything, not even the GIL.
 *
 * Ordering: a reader raises `readers` and loads `closed`, and a writer does the reverse. All four
 * accesses are sequentially consistent, so at least one sees the other and waits. latch_open
 * releases the writer's changes to the load of `closed`. latch_leave releases to the load of
 * `readers`, for all readers at once, since every change of it is a read-modify-write.
 */
#ifndef VEL_LATCH_H
#define VEL_LATCH_H

#include "base/base.h"

typedef struct {
    uint32_t closed;          /* atomic: a writer holds the latch or waits for readers */
    uint32_t readers;         /* atomic: readers that hold it or are about to check `closed` */
} vel_latch;

/* Pause a loop that waits for another thread, longer as its number of failed `checks` grows. */
void spin_backoff(uint32_t checks);
/* Wait until *word is 0. */
void latch_wait(const uint32_t *word);

/* Exclude the next writer until latch_leave. Returns false if one may already hold the latch. */
VEL_INLINE bool latch_join(vel_latch *l) {
    __atomic_fetch_add(&l->readers, 1, __ATOMIC_SEQ_CST);
    return vel_likely(!atomic_get_seq(&l->closed));
}
VEL_INLINE void latch_leave(vel_latch *l) {
    __atomic_fetch_sub(&l->readers, 1, __ATOMIC_RELEASE);
}
VEL_INLINE void latch_enter(vel_latch *l) {
    while (!latch_join(l)) {
        latch_leave(l);
        latch_wait(&l->closed);
    }
}

/* Write-lock and unlock. Both require the lock that serializes the writers. */
VEL_INLINE void latch_close(vel_latch *l) {
    atomic_set_seq(&l->closed, 1);
    if (vel_unlikely(atomic_get_seq(&l->readers))) latch_wait(&l->readers);
}
VEL_INLINE void latch_open(vel_latch *l) { atomic_set_release(&l->closed, 0); }

#endif
