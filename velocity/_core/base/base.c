/* base.c: see base.h. */
#include "base/base.h"

#include <stdarg.h>
#include <time.h>

#include "platform/threads.h"

vel_status vel_fail(vel_error *error, vel_status status, int sys_errno, const char *path,
                    uint64_t offset, const char *format, ...) {
    if (error) {
        va_list args;
        error->status = status;
        error->sys_errno = sys_errno;
        error->offset = offset;
        snprintf(error->path, sizeof error->path, "%s", path ? path : "");
        va_start(args, format);
        vsnprintf(error->what, sizeof error->what, format, args);
        va_end(args);
    }
    return status;
}

void error_begin(vel_error *error) { (void)vel_fail(error, VEL_OK, 0, NULL, 0, "out of memory"); }

#ifdef VEL_DEBUG
__thread bool thread_is_nonblocking;

void vel_assert_failed(const char *what, const char *file, int line) {
    fprintf(stderr, "velocity: assertion failed: %s (%s:%d)\n", what, file, line);
    abort();
}

bool mutex_is_held(const pthread_mutex_t *m) {
    int failed = (pthread_mutex_lock)((pthread_mutex_t *)m);
    if (!failed) pthread_mutex_unlock((pthread_mutex_t *)m);
    return failed == EDEADLK;
}
#endif

void mutex_begin(pthread_mutex_t *m) {
    pthread_mutexattr_t kind;
    pthread_mutexattr_init(&kind);
#ifdef VEL_DEBUG
    pthread_mutexattr_settype(&kind, PTHREAD_MUTEX_ERRORCHECK);
#endif
    pthread_mutex_init(m, &kind);
    pthread_mutexattr_destroy(&kind);
}

static int64_t clock_ns(clockid_t clock) {
    struct timespec t;
    clock_gettime(clock, &t);
    return (int64_t)t.tv_sec * 1000000000 + t.tv_nsec;
}

static int64_t wall_shift;

void clock_wall_shift(int64_t ns) { atomic_set_relaxed(&wall_shift, ns); }

/* Access to a thread-local variable of a shared library costs a call, and musl cannot load the
 * cheaper initial-exec model. So `fixed_time` is read only in processes that have ever set a fixed
 * time. */
static __thread int64_t fixed_time;  /* 0: use the real clock */
static bool ever_fixed;             /* atomic */

void clock_set_fixed(int64_t ns) {
    if (!atomic_get_relaxed(&ever_fixed)) atomic_set_relaxed(&ever_fixed, true);
    fixed_time = ns;
}
bool clock_is_fixed(void) { return vel_unlikely(atomic_get_relaxed(&ever_fixed)) && fixed_time; }
int64_t clock_wall_ns(void) {
    if (clock_is_fixed()) return fixed_time;
    return clock_ns(CLOCK_REALTIME) + atomic_get_relaxed(&wall_shift);
}
int64_t clock_monotonic_ns(void) { return clock_ns(CLOCK_MONOTONIC); }
int64_t clock_steady_ns(void) { return clock_ns(platform_steady_clock()); }
int64_t clock_thread_ns(void) { return clock_ns(CLOCK_THREAD_CPUTIME_ID); }

void cond_init(pthread_cond_t *cond) { platform_cond_init(cond); }

bool cond_wait_ns(pthread_cond_t *cond, pthread_mutex_t *lock, int64_t ns) {
    assert_may_block();
    return platform_cond_wait(cond, lock, ns) == ETIMEDOUT;
}
