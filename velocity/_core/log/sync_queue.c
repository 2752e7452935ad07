/* sync_queue.c: see sync_queue.h. */
#include "log/sync_queue.h"

#include "platform/threads.h"

struct sync_waiter {
    platform_semaphore woken;
    bool is_leader;        /* on waking: true if it must sync, false if it is done */
    uint64_t seq;
    sync_waiter *next;     /* next in the queue; once done, the next waiter to wake */
};

void sync_queue_open(vel_sync_queue *q) {
    memset(q, 0, sizeof *q);
    pthread_mutex_init(&q->lock, NULL);
}

void sync_queue_close(vel_sync_queue *q) {
    pthread_mutex_destroy(&q->lock);
}

static bool is_done(uint64_t seq, const uint64_t *durable_seq, const uint32_t *failed) {
    return seq != UINT64_MAX &&
           (atomic_get_acquire(durable_seq) >= seq || atomic_get_acquire(failed));
}

static void enqueue(vel_sync_queue *q, sync_waiter *w) {
    if (q->first) q->last->next = w;
    else q->first = w;
    q->last = w;
}

static bool wait_in_queue(sync_waiter *w) {
    platform_semaphore_wait(&w->woken);
    if (!w->is_leader && w->next) platform_semaphore_post(&w->next->woken);
    return w->is_leader;
}

bool sync_queue_enter(vel_sync_queue *q, uint64_t seq, const uint64_t *durable_seq,
                      const uint32_t *failed) {
    sync_waiter w = {.seq = seq};
    pthread_mutex_lock(&q->lock);
    bool done = is_done(seq, durable_seq, failed), waits = !done && q->taken;
    if (waits) {
        platform_semaphore_open(&w.woken);
        enqueue(q, &w);
    } else if (!done) {
        q->taken = true;
    }
    pthread_mutex_unlock(&q->lock);
    return waits ? wait_in_queue(&w) : !done;
}

void sync_queue_leave(vel_sync_queue *q, const uint64_t *durable_seq, const uint32_t *failed) {
    sync_waiter *done = NULL, **done_end = &done, *next = NULL, *after;
    pthread_mutex_lock(&q->lock);
    sync_waiter *w = q->first;
    q->first = NULL;
    for (; w; w = after) {
        after = w->next;
        w->next = NULL;
        if (is_done(w->seq, durable_seq, failed)) {
            *done_end = w;
            done_end = &w->next;
        } else if (!next) {
            next = w;
        } else {
            enqueue(q, w);
        }
    }
    q->taken = next != NULL;
    pthread_mutex_unlock(&q->lock);
    if (next) {
        next->is_leader = true;
        platform_semaphore_post(&next->woken);
    }
    if (done) platform_semaphore_post(&done->woken);
}
