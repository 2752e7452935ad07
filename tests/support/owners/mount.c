/* Preloaded into a process, this imitates a mount whose locks cannot be trusted. The process sets
 * the variables through ctypes. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <string.h>
#include <time.h>

int raise(int);

int is_9p;            /* what fstatfs reports */
int ignores_flock;    /* every flock succeeds, and excludes nobody */
int clock_rate = 1;   /* of the steady clock; 0 is a virtual machine's while it is suspended */
int clock_offset;     /* seconds */
int stops_at;         /* the process stops itself before this many further calls that write */
int stop_signal;
int sync_delay;       /* milliseconds */
int loses_replies;    /* this many heartbeats take effect, but fail with ENOENT */
int heartbeat_errno;  /* heartbeats fail with this */
int failed_heartbeats;
const char *cached;   /* a directory that is listed instead of .owner */

#define ARGUMENTS long a, long b, long c, long d
#define REAL(name) ((long (*)(ARGUMENTS))dlsym(RTLD_NEXT, #name))(a, b, c, d)

static void count(void) {
    if (stops_at > 0 && __atomic_sub_fetch(&stops_at, 1, __ATOMIC_RELAXED) == 0) raise(stop_signal);
}

#define COUNTED(name) long name(ARGUMENTS) { return count(), REAL(name); }
#define OPEN(name)                                                                                 \
    long name(ARGUMENTS) {                                                                         \
        if (c & 3) count(); /* O_WRONLY or O_RDWR */                                               \
        if (cached && !strcmp((char *)b, ".owner")) b = (long)cached;                              \
        return REAL(name);                                                                         \
    }
#define STATFS(name)                                                                               \
    long name(ARGUMENTS) {                                                                         \
        long result = REAL(name);                                                                  \
        if (is_9p) *(long *)b = 0x01021997;                                                        \
        return result;                                                                             \
    }
#define AND_64(define, name) define(name) define(name##64)

AND_64(COUNTED, pwrite)
AND_64(COUNTED, ftruncate)
AND_64(COUNTED, fallocate)
AND_64(OPEN, openat)
AND_64(STATFS, fstatfs)
COUNTED(unlinkat)
COUNTED(mkdirat)

long flock(ARGUMENTS) { return ignores_flock ? 0 : REAL(flock); }

static void before_sync(void) {
    count();
    if (sync_delay) nanosleep(&(struct timespec){sync_delay / 1000, sync_delay % 1000 * 1000000}, 0);
}

long fdatasync(ARGUMENTS) { return before_sync(), REAL(fdatasync); }
long msync(ARGUMENTS) { return before_sync(), REAL(msync); }

long renameat(ARGUMENTS) {
    const char *from = (char *)b;
    int is_heartbeat = !strncmp(from, ".owner/", 7) && !strchr(from + 7, '/');
    if (!is_heartbeat) count();
    if (is_heartbeat && (errno = heartbeat_errno)) return failed_heartbeats++, -1;
    long result = REAL(renameat);
    if (!is_heartbeat || !loses_replies) return result;
    loses_replies--;
    return errno = ENOENT, -1;
}

int clock_gettime(clockid_t clock, struct timespec *t) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(clock, t);
    if (clock != CLOCK_BOOTTIME) return result;
    long ns = t->tv_nsec * clock_rate;
    t->tv_sec = t->tv_sec * clock_rate + ns / 1000000000 + clock_offset;
    t->tv_nsec = ns % 1000000000;
    return result;
}
