/* descriptors.c: see descriptors.h. */
#include "log/descriptors.h"

#include <fcntl.h>
#include <unistd.h>

#include "platform/files.h"

/* The fork barrier. Held shared from opening a descriptor until it is tracked, and from untracking
 * it until it is closed; held exclusively during a fork. It is not a mutex because closing a
 * deleted file can be slow. */
static pthread_rwlock_t fork_gate = PTHREAD_RWLOCK_INITIALIZER;
static pthread_mutex_t tracked_lock = PTHREAD_MUTEX_INITIALIZER;  /* taken inside fork_gate */
static vel_buffer tracked;  /* one byte per descriptor number; 1: it is open */

static void before_fork(void) { pthread_rwlock_wrlock(&fork_gate); }
static void in_parent(void) { pthread_rwlock_unlock(&fork_gate); }

static void in_child(void) {
    int null = open("/dev/null", O_RDONLY | O_CLOEXEC);
    for (int fd = 0; (size_t)fd < tracked.size; fd++) {
        if (!tracked.data[fd]) continue;
        if (null >= 0 && dup2(null, fd) >= 0) fcntl(fd, F_SETFD, FD_CLOEXEC);
        else close(fd);
    }
    if (null >= 0) close(null);
    tracked.size = 0;
    /* It was locked under another thread id, and macOS's pthread_rwlock_init fails if so. */
    fork_gate = (pthread_rwlock_t)PTHREAD_RWLOCK_INITIALIZER;
}

static void install(void) { pthread_atfork(before_fork, in_parent, in_child); }

static void gate_enter(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, install);
    pthread_rwlock_rdlock(&fork_gate);
}

/* Returns false if out of memory. Requires: fork_gate. */
static bool track(int fd) {
    pthread_mutex_lock(&tracked_lock);
    size_t more = (size_t)fd < tracked.size ? 0 : (size_t)fd + 1 - tracked.size;
    bool fits = !buffer_reserve(&tracked, more);
    if (fits) {
        memset(tracked.data + tracked.size, 0, more);
        tracked.size += more;
        tracked.data[fd] = 1;
    }
    pthread_mutex_unlock(&tracked_lock);
    return fits;
}

static int duplicate(int fd) { return fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1); }

/* Track the result of a call that opens a descriptor, and release fork_gate. */
static int adopt(int fd) {
    int e = errno;
    if (fd >= 0 && fd <= STDERR_FILENO) {
        int low = fd;
        fd = duplicate(low);
        e = errno;
        close(low);
    }
    if (fd >= 0 && !track(fd)) {
        close(fd);
        fd = -1;
        e = ENOMEM;
    }
    pthread_rwlock_unlock(&fork_gate);
    errno = e;
    return fd;
}

int file_open_at(int at, const char *name, int mode) {
    int fd;
    gate_enter();
    do fd = openat(at, name, mode | O_CLOEXEC, 0644);
    while (fd < 0 && errno == EINTR);
    return adopt(fd);
}

int file_open_anonymous(void) {
    gate_enter();
    return adopt(platform_open_anonymous());
}

int file_open_scratch(void) {
    gate_enter();
    return adopt(platform_open_scratch());
}

int file_duplicate(int fd) {
    gate_enter();
    return adopt(duplicate(fd));
}

/* Requires: fork_gate. */
static void untrack(int fd) {
    pthread_mutex_lock(&tracked_lock);
    if ((size_t)fd < tracked.size) tracked.data[fd] = 0;
    pthread_mutex_unlock(&tracked_lock);
}

/* Not retried on EINTR: the descriptor is closed anyway, and another thread may have reused it. */
void file_close(int fd) {
    if (fd < 0) return;
    gate_enter();
    untrack(fd);
    close(fd);
    pthread_rwlock_unlock(&fork_gate);
}

void file_close_listing(DIR *listing) {
    gate_enter();
    untrack(dirfd(listing));
    closedir(listing);
    pthread_rwlock_unlock(&fork_gate);
}
