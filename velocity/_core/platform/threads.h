/* threads.h: the clocks and the means of waiting that differ between Linux and macOS.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_PLATFORM_THREADS_H
#define VEL_PLATFORM_THREADS_H

#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <time.h>

/* A monotonic clock that also advances while the machine is suspended. */
clockid_t platform_steady_clock(void);
/* Name the calling thread for top and debuggers. At most 15 bytes are kept. */
void platform_name_thread(const char *name);

/* A condition variable whose timeouts do not depend on the wall clock. The wait returns 0 or an
 * errno. */
void platform_cond_init(pthread_cond_t *cond);
int platform_cond_wait(pthread_cond_t *cond, pthread_mutex_t *lock, int64_t ns);

/* A semaphore for one post and one wait. The wait destroys it, and its memory may then be reused
 * even if the post has not returned yet. */
typedef union {
    sem_t native;
    struct { pthread_mutex_t lock; pthread_cond_t changed; bool posted; };
} platform_semaphore;

void platform_semaphore_open(platform_semaphore *s);
void platform_semaphore_post(platform_semaphore *s);
void platform_semaphore_wait(platform_semaphore *s);

/* Sleep while a word in memory from platform_open_sealed has this value. Returns 0 or an errno. */
int platform_futex_wait(uint32_t *word, uint32_t value, int64_t ns);
void platform_futex_wake(uint32_t *word);

/* Returns whether this process may call platform_barrier, which makes each of its running threads
 * execute a full fence. */
bool platform_barrier_register(void);
void platform_barrier(void);

#endif
