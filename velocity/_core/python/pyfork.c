/* pyfork.c: see pyfork.h. */
#include <Python.h>

#include "python/pyfork.h"

#include "base/base.h"

#define WAIT_NS ((int64_t)10000000000)

static pthread_mutex_t lock;   /* guards `busy` and `forks` */
static pthread_cond_t changed;
static uint32_t busy;          /* threads */
static uint32_t forks;         /* pending */
static pthread_key_t is_busy;  /* not NULL in a busy thread */
static __thread bool forking;

static void count_idle(void *unused) {
    pthread_mutex_lock(&lock);
    if (!--busy && forks) pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&lock);
}

void pyfork_idle(void) {
    if (!pthread_getspecific(is_busy)) return;
    pthread_setspecific(is_busy, NULL);
    count_idle(NULL);
}

void pyfork_busy(void) {
    if (pthread_getspecific(is_busy) || pthread_setspecific(is_busy, &busy)) return;
    pthread_mutex_lock(&lock);
    while (forks) pthread_cond_wait(&changed, &lock);
    busy++;
    pthread_mutex_unlock(&lock);
}

static void before_fork(void) {
    forking = !PyGILState_Check();
    if (!forking) return;
    int64_t left = WAIT_NS, end = clock_monotonic_ns() + left;
    pthread_mutex_lock(&lock);
    forks++;
    for (; busy && left > 0; left = end - clock_monotonic_ns())
        cond_wait_ns(&changed, &lock, left);
    pthread_mutex_unlock(&lock);
}

static void in_parent(void) {
    if (!forking) return;
    pthread_mutex_lock(&lock);
    forks--;
    pthread_cond_broadcast(&changed);
    pthread_mutex_unlock(&lock);
}

/* Also runs in a forked child, which has none of the threads. */
static void reset(void) {
    busy = forks = 0;
    pthread_setspecific(is_busy, NULL);
    mutex_begin(&lock);
    cond_init(&changed);
}

static void install(void) {
    pthread_key_create(&is_busy, count_idle);
    reset();
    pthread_atfork(before_fork, in_parent, reset);
}

void pyfork_init(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, install);
}
