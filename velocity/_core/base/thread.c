/* thread.c: see thread.h. */
#include "base/thread.h"

#include <signal.h>

/* The default is 128 KiB with musl and 512 KiB on macOS. Pages are allocated only when touched. */
#define THREAD_STACK_SIZE ((size_t)8 << 20)

int thread_start(pthread_t *thread, void *(*main)(void *), void *context) {
    pthread_attr_t attributes;
    int failed = pthread_attr_init(&attributes);
    if (failed) return failed;
    pthread_attr_setstacksize(&attributes, THREAD_STACK_SIZE);
    sigset_t all, before;
    sigfillset(&all);
    sigdelset(&all, SIGBUS);  /* a mapped write to the log may raise it (mapped.h) */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    failed = pthread_create(thread, &attributes, main, context);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    pthread_attr_destroy(&attributes);
    return failed;
}
