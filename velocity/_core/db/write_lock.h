/* write_lock.h: a lock on collections that a thread holds across its reads and its commit, so that
 * an optimistic loop that has met conflicts can finish. Other threads' writes to these collections
 * wait. Reads, and writes to other collections, do not.
 *
 * The lock guarantees progress, not isolation, so its holder keeps its preconditions. It does not
 * exclude the engine's own writes (expiry, eviction, schema changes), catalog changes, or other
 * code in the holder's thread.
 *
 * Requests form one queue, and a thread waits only for those that precede its own first request.
 * The oldest thread thus never waits, whatever it locks or writes later, and there is no deadlock.
 * A writer that has to wait joins the queue with a shared request, so later locks cannot starve it.
 *
 * Threads: any. `mutex` is a leaf lock.
 */
#ifndef VEL_WRITE_LOCK_H
#define VEL_WRITE_LOCK_H

#include "db/write.h"

struct vel_engine;

/* A request. Zeroed, it has no collections. It must stay in place until write_lock_release. */
typedef struct vel_write_lock {
    struct vel_write_lock *next;
    pthread_t thread;
    vel_collection **collections;  /* owned */
    size_t count, capacity;
    bool exclusive;           /* otherwise it delays only exclusive requests */
    bool strict;              /* see write_lock_make_strict */
    int64_t lease;            /* ns for which it counts once it is granted; 0: no limit */
    int64_t expires;          /* monotonic ns; 0: never */
} vel_write_lock;

typedef struct {
    uint32_t exclusive;       /* atomic: the number of exclusive requests */
    vel_write_lock *first;
    pthread_mutex_t mutex;
    pthread_cond_t released;
} vel_write_locks;

void write_locks_open(vel_write_locks *all);
void write_locks_close(vel_write_locks *all);

VEL_INLINE bool write_locks_any(const vel_write_locks *all) {
    return vel_unlikely(atomic_get_relaxed(&all->exclusive) != 0);
}
/* Whether this thread must wait before it applies a batch. Requires: commit_lock. */
bool write_locks_block(vel_write_locks *all, const vel_write *writes, size_t count);

/* While this is set, the thread's batches return VEL_BUSY instead of waiting for a write lock, but
 * still wait for everything else. The caller repeats them where a long wait does no harm. */
void write_locks_decline_waits(bool declines);
bool write_locks_may_wait(void);

/* Add a collection to a request that is not queued yet. Returns VEL_OK or VEL_E_NOMEM. */
vel_status write_lock_add(vel_write_lock *l, vel_collection *c);
/* Queue an exclusive request. */
void write_lock_request(struct vel_engine *e, vel_write_lock *l, int64_t lease);
/* Queue a shared request for the collections that a batch changes. VEL_OK or VEL_E_NOMEM. */
vel_status write_lock_request_shared(struct vel_engine *e, vel_write_lock *l,
                                     const vel_write *writes, size_t count);
/* Wait until the request is granted, and until commits that began before it have ended. Returns
 * VEL_OK; VEL_BUSY after a few milliseconds, or at once with `nonblock`: call it again;
 * VEL_E_CLOSED; VEL_E_STOPPED (limits.h). Requires: not pinned, no other lock is held. */
vel_status write_lock_wait(struct vel_engine *e, vel_write_lock *l, bool nonblock);
/* Make a granted exclusive request also exclude the threads that precede it, from their next commit
 * on. Its holder must not wait for another write lock afterwards. */
void write_lock_make_strict(struct vel_engine *e, vel_write_lock *l);
/* Leave the queue and zero the request, in whatever state it is. */
void write_lock_release(struct vel_engine *e, vel_write_lock *l);

#endif
