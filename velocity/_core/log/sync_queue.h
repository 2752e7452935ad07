/* sync_queue.h: group commit. One thread syncs the log while the others wait for the result.
 *
 * One thread at a time is the sync leader. The others wait in a queue, each on its own semaphore.
 * When a sync ends, the leader wakes the threads whose writes are now durable, and the first of the
 * remaining ones, which becomes the next leader. With one shared condition variable every sync
 * would wake all threads, and most would immediately sleep again.
 *
 * Threads whose writes are durable wake one another in a chain. If all were woken at once, they
 * would only contend for the GIL or a CPU.
 *
 * Threads: `lock` guards the wait queue and is never held during file I/O. A queued waiter is
 * modified only under `lock`. Once it is dequeued, only the thread that dequeued it modifies it,
 * until it wakes.
 */
#ifndef VEL_SYNC_QUEUE_H
#define VEL_SYNC_QUEUE_H

#include "base/base.h"

typedef struct sync_waiter sync_waiter;

typedef struct {
    pthread_mutex_t lock;
    bool taken;            /* there is a sync leader */
    sync_waiter *first, *last;
} vel_sync_queue;

void sync_queue_open(vel_sync_queue *q);
/* Requires: no thread waits. */
void sync_queue_close(vel_sync_queue *q);

/* Wait to become the sync leader, and return true. Return false as soon as all frames up to `seq`
 * are durable or *failed is set. With seq UINT64_MAX, always wait to become the leader, even after
 * a failure. */
bool sync_queue_enter(vel_sync_queue *q, uint64_t seq, const uint64_t *durable_seq,
                      const uint32_t *failed);
/* Step down as the sync leader. */
void sync_queue_leave(vel_sync_queue *q, const uint64_t *durable_seq, const uint32_t *failed);

#endif
