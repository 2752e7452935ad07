/* threads.c: see threads.h. */
#define _GNU_SOURCE
#include "platform/threads.h"

#include <errno.h>

static struct timespec timespec_of(int64_t ns) {
    return (struct timespec){.tv_sec = ns / 1000000000, .tv_nsec = ns % 1000000000};
}

#ifdef __linux__

#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

/* From linux/futex.h, which may not be installed. */
#define FUTEX_WAIT 0
#define FUTEX_WAKE 1

clockid_t platform_steady_clock(void) { return CLOCK_BOOTTIME; }
void platform_name_thread(const char *name) { (void)prctl(PR_SET_NAME, name, 0, 0, 0); }

void platform_cond_init(pthread_cond_t *cond) {
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(cond, &attributes);
    pthread_condattr_destroy(&attributes);
}

int platform_cond_wait(pthread_cond_t *cond, pthread_mutex_t *lock, int64_t ns) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    t = timespec_of(t.tv_sec * (int64_t)1000000000 + t.tv_nsec + ns);
    return pthread_cond_timedwait(cond, lock, &t);
}

/* With a mutex and a condition variable, the woken thread would often find the mutex still held. */
void platform_semaphore_open(platform_semaphore *s) { sem_init(&s->native, 0, 0); }
void platform_semaphore_post(platform_semaphore *s) { sem_post(&s->native); }

void platform_semaphore_wait(platform_semaphore *s) {
    while (sem_wait(&s->native)) {}  /* interrupted by a signal */
    sem_destroy(&s->native);
}

int platform_futex_wait(uint32_t *word, uint32_t value, int64_t ns) {
    struct timespec t = timespec_of(ns);
    return syscall(SYS_futex, word, FUTEX_WAIT, value, &t, NULL, 0) ? errno : 0;
}

void platform_futex_wake(uint32_t *word) { syscall(SYS_futex, word, FUTEX_WAKE, 1, NULL, NULL, 0); }

#else

clockid_t platform_steady_clock(void) { return CLOCK_MONOTONIC; }
void platform_name_thread(const char *name) { (void)pthread_setname_np(name); }
void platform_cond_init(pthread_cond_t *cond) { pthread_cond_init(cond, NULL); }

int platform_cond_wait(pthread_cond_t *cond, pthread_mutex_t *lock, int64_t ns) {
    struct timespec t = timespec_of(ns > 0 ? ns : 0);
    return pthread_cond_timedwait_relative_np(cond, lock, &t);
}

/* sem_init is not implemented, and a wait on a dispatch semaphore would make libdispatch unusable
 * in the children that this process forks later. */
void platform_semaphore_open(platform_semaphore *s) {
    pthread_mutex_init(&s->lock, NULL);
    pthread_cond_init(&s->changed, NULL);
    s->posted = false;
}

void platform_semaphore_post(platform_semaphore *s) {
    pthread_mutex_lock(&s->lock);
    s->posted = true;
    pthread_cond_signal(&s->changed);
    pthread_mutex_unlock(&s->lock);
}

void platform_semaphore_wait(platform_semaphore *s) {
    pthread_mutex_lock(&s->lock);
    while (!s->posted) pthread_cond_wait(&s->changed, &s->lock);
    pthread_mutex_unlock(&s->lock);
    pthread_cond_destroy(&s->changed);
    pthread_mutex_destroy(&s->lock);
}

int platform_futex_wait(uint32_t *word, uint32_t value, int64_t ns) { return ENOSYS; }
void platform_futex_wake(uint32_t *word) {}

#endif

/* ThreadSanitizer does not model membarrier. */
#if defined(__linux__) && defined(SYS_membarrier) && !defined(__SANITIZE_THREAD__)

#define MEMBARRIER_PRIVATE_EXPEDITED (1 << 3)  /* linux/membarrier.h, 4.14 */
#define MEMBARRIER_REGISTER_PRIVATE_EXPEDITED (1 << 4)

/* Test the barrier itself too: a system call filter may allow only the registration. */
bool platform_barrier_register(void) {
    return syscall(SYS_membarrier, MEMBARRIER_REGISTER_PRIVATE_EXPEDITED, 0, 0) == 0 &&
           syscall(SYS_membarrier, MEMBARRIER_PRIVATE_EXPEDITED, 0, 0) == 0;
}

void platform_barrier(void) { (void)syscall(SYS_membarrier, MEMBARRIER_PRIVATE_EXPEDITED, 0, 0); }

#else

bool platform_barrier_register(void) { return false; }
void platform_barrier(void) {}

#endif
