/* darwin.c: a preloaded library that makes system calls behave as on macOS. The comments name the
 * functions of Apple's XNU kernel that cause each difference. */
#include "darwin.h"

#include <dlfcn.h>
#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define REAL(name)                                                                                 \
    ({                                                                                             \
        static __typeof__(name) *found;                                                            \
        found ? found : (found = dlsym(RTLD_NEXT, #name));                                         \
    })

static int fail(int e) {
    errno = e;
    return -1;
}

/* --- files --- */

static int preallocate(int fd, const fstore_t *store) {
    struct stat st;
    if (store->fst_posmode != F_PEOFPOSMODE || store->fst_offset) return fail(EINVAL);
    return fstat(fd, &st) ? -1 : fallocate(fd, FALLOC_FL_KEEP_SIZE, st.st_size, store->fst_length);
}

static int get_path(int fd, char *out) {
    char link[32];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t size = readlink(link, out, 1023);
    if (size < 0) return -1;
    out[size] = 0;
    return 0;
}

int fcntl(int fd, int command, ...) {
    va_list rest;
    va_start(rest, command);
    void *argument = va_arg(rest, void *);
    va_end(rest);
    switch (command) {
    case F_FULLFSYNC: return fsync(fd);
    case F_PREALLOCATE: return preallocate(fd, argument);
    case F_GETPATH: return get_path(fd, argument);
    default: return REAL(fcntl)(fd, command, argument);
    }
}
int fcntl64(int, int, ...) __attribute__((alias("fcntl")));

int fstatfs(int fd, struct statfs *out) {
    struct statvfs fs;
    if (fstatvfs(fd, &fs)) return -1;
    *out = (struct statfs){fs.f_frsize, MNT_LOCAL, fs.f_blocks, fs.f_bavail, "apfs"};
    return 0;
}

int sysctlbyname(const char *name, void *out, size_t *size, void *value, size_t value_size) {
    if (strcmp(name, "kern.bootsessionuuid")) return fail(ENOENT);
    *size = (size_t)snprintf(out, *size, "00000000-0000-4000-8000-000000000001") + 1;
    return 0;
}

/* --- threads and clocks --- */

int clock_gettime(clockid_t clock, struct timespec *t) {
    int failed = REAL(clock_gettime)(clock, t);
    if (!failed) t->tv_nsec -= t->tv_nsec % 1000;
    return failed;
}

int pthread_cond_timedwait_relative_np(pthread_cond_t *cond, pthread_mutex_t *lock,
                                       const struct timespec *span) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    long ns = t.tv_nsec + span->tv_nsec;
    t = (struct timespec){t.tv_sec + span->tv_sec + ns / 1000000000, ns % 1000000000};
    return pthread_cond_clockwait(cond, lock, CLOCK_MONOTONIC, &t);
}

/* --- sockets --- */

static int option_of(int fd, int name) {
    int value = -1;
    REAL(getsockopt)(fd, SOL_SOCKET, name, &value, &(socklen_t){sizeof value});
    return value;
}

static short hang_ups_of(int fd) {
    struct pollfd p = {fd, POLLRDHUP, 0};
    REAL(poll)(&p, 1, 0);
    return p.revents;
}

/* unp_attach: a Unix socket buffers 8 KiB. Linux doubles the value, and counts its overhead. */
static void shrink_buffer(int fd) {
    if (option_of(fd, SO_DOMAIN) == AF_UNIX)
        REAL(setsockopt)(fd, SOL_SOCKET, SO_SNDBUF, &(int){8192}, sizeof(int));
}

/* unp_connect: a full backlog refuses the connection. */
int connect(int fd, __CONST_SOCKADDR_ARG address, socklen_t size) {
    shrink_buffer(fd);
    int failed = REAL(connect)(fd, address, size);
    return failed && errno == EAGAIN ? fail(ECONNREFUSED) : failed;
}

/* solisten: kern.ipc.somaxconn is 128. */
int listen(int fd, int backlog) { return REAL(listen)(fd, backlog < 128 ? backlog : 128); }

/* tcp_input: a connection does not inherit the idle time of keepalive. */
int accept4(int listener, __SOCKADDR_ARG address, socklen_t *size, int flags) {
    int fd = REAL(accept4)(listener, address, size, flags);
    if (fd < 0) return fd;
    REAL(setsockopt)(fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){7200}, sizeof(int));
    shrink_buffer(fd);
    return fd;
}

int accept(int listener, __SOCKADDR_ARG address, socklen_t *size) {
    return accept4(listener, address, size, 0);
}

/* sosetoptlock: a connection that has ended in both directions takes no options. */
int setsockopt(int fd, int level, int name, const void *value, socklen_t size) {
    short ended = hang_ups_of(fd);
    if (ended & POLLHUP && ended & POLLRDHUP) return fail(EINVAL);
    if (level == IPPROTO_TCP && name == TCP_RXT_CONNDROPTIME)
        return REAL(setsockopt)(fd, level, TCP_USER_TIMEOUT, &(int){*(int *)value * 1000}, size);
    return REAL(setsockopt)(fd, level, name, value, size);
}

int getsockopt(int fd, int level, int name, void *value, socklen_t *size) {
    if (level == SOL_LOCAL && name == LOCAL_PEERPID && option_of(fd, SO_DOMAIN) == AF_UNIX)
        return REAL(getsockopt)(fd, SOL_SOCKET, SO_PEERCRED, value, size);  /* the pid is first */
    return REAL(getsockopt)(fd, level, name, value, size);
}

/* soshutdown: it does nothing to a listener, nor to the output if it fails to end the input. */
int shutdown(int fd, int how) {
    if (option_of(fd, SO_ACCEPTCONN) == 1 || (how != SHUT_WR && hang_ups_of(fd) & POLLRDHUP))
        return fail(ENOTCONN);
    return REAL(shutdown)(fd, how);
}

/* poll_nocancel: the end of the input is POLLHUP, and an entry without events is ignored.
 * macOS has only poll, but CPython calls this on Linux. */
int ppoll(struct pollfd *fds, nfds_t count, const struct timespec *timeout, const sigset_t *mask) {
    struct pollfd own[count + 1];
    for (nfds_t i = 0; i < count; i++) {
        own[i] = fds[i];
        if (!own[i].events) own[i].fd = -1;
        if (own[i].events & (POLLIN | POLLHUP)) own[i].events |= POLLRDHUP;
    }
    int ready = REAL(ppoll)(own, count, timeout, mask);
    for (nfds_t i = 0; ready >= 0 && i < count; i++) {
        short what = own[i].revents;
        fds[i].revents = what & POLLRDHUP ? (what & ~(POLLRDHUP | POLLOUT)) | POLLHUP : what;
    }
    return ready;
}

int poll(struct pollfd *fds, nfds_t count, int ms) {
    struct timespec timeout = {ms / 1000, ms % 1000 * 1000000L};
    return ppoll(fds, count, ms < 0 ? NULL : &timeout, NULL);
}
