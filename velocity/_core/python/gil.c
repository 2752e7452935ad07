/* gil.c: see gil.h. */
#include "python/gil.h"

#define WAIT_NS ((int64_t)1000000)

uint32_t gil_waiters;

static pthread_mutex_t lock;   /* guards `turns` */
static pthread_cond_t handed_off;
static uint32_t waiting;       /* atomic: threads in gil_wait_turn */

static void reset(void) {
    gil_waiters = waiting = 0;
    mutex_begin(&lock);
    cond_init(&handed_off);
}

/* The state is reset in a forked child, which has none of the waiting threads. */
void gil_init(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    if (pthread_once(&once, reset)) return;
    pthread_atfork(NULL, NULL, reset);
}

#ifdef VEL_FREE_THREADED
void gil_request(void) {}
void gil_acquired(void) {}
void gil_wait_turn(void) {}
#else
static uint64_t handoffs;  /* acquisitions by a waiter while a thread was in gil_wait_turn */

void gil_request(void) { __atomic_fetch_add(&gil_waiters, 1, __ATOMIC_SEQ_CST); }

void gil_acquired(void) {
    __atomic_fetch_sub(&gil_waiters, 1, __ATOMIC_SEQ_CST);
    if (!atomic_get_seq(&waiting)) return;
    pthread_mutex_lock(&lock);
    handoffs++;
    pthread_cond_broadcast(&handed_off);
    pthread_mutex_unlock(&lock);
}

void gil_wait_turn(void) {
    int64_t left = WAIT_NS, end = clock_monotonic_ns() + left;
    pthread_mutex_lock(&lock);
    uint64_t before = handoffs;
    __atomic_fetch_add(&waiting, 1, __ATOMIC_SEQ_CST);
    while (handoffs == before && atomic_get_seq(&gil_waiters) && left > 0) {
        cond_wait_ns(&handed_off, &lock, left);
        left = end - clock_monotonic_ns();
    }
    __atomic_fetch_sub(&waiting, 1, __ATOMIC_SEQ_CST);
    pthread_mutex_unlock(&lock);
}
#endif
