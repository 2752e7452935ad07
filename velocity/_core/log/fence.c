/* fence.c: see fence.h. */
#include "log/fence.h"

#include <fcntl.h>
#include <unistd.h>

#include "log/fileio.h"
#include "platform/locks.h"

#define BLOCK 4096

/* Read until the end of the line or the file. Returns 0 or an errno. Unlike file_read, it does not
 * continue after a complete line, because an uncached read requires an aligned offset. */
static int read_line(int fd, char block[BLOCK], size_t *size) {
    do {
        ssize_t n = RETRY_INTERRUPTED(pread(fd, block + *size, BLOCK - *size, (off_t)*size));
        if (n <= 0) return n ? errno : 0;
        *size += (size_t)n;
    } while (*size < LOCK_LINE_MAX && !memchr(block, '\n', *size));
    return 0;
}

int fence_read_line(const vel_directory *in, bool uncached, char line[LOCK_LINE_MAX]) {
    alignas(BLOCK) char block[BLOCK];
    size_t size = 0;
    int fd = file_open_at(in->fd, LOCK_NAME, O_RDONLY | (uncached ? platform_uncached_flag() : 0));
    int e = fd < 0 ? errno : read_line(fd, block, &size);
    file_close(fd);
    if (e == EINVAL && uncached) return fence_read_line(in, false, line);
    if (e) size = 0;
    if (size >= LOCK_LINE_MAX) size = LOCK_LINE_MAX - 1;
    memcpy(line, block, size);
    line[size] = 0;
    return e;
}

/* How LOCK has changed, or NULL. Another failure to read it, such as EMFILE, proves nothing. */
static const char *lock_change(const vel_directory *in) {
    const vel_fence *f = in->fence;
    char line[LOCK_LINE_MAX];
    if (!*f->line) return NULL;
    /* One system call instead of three. Other file systems may answer it from a cache. */
    if (!f->lease && file_version_matches(&f->version, in, LOCK_NAME)) return NULL;
    int e = fence_read_line(in, f->lease != NULL, line);
    if (e == ENOENT || e == ESTALE) return "its LOCK file was removed";
    return !e && strcmp(line, f->line) ? "its LOCK file was replaced" : NULL;
}

vel_status fence_check(const vel_directory *in, vel_error *error) {
    vel_fence *f = in->fence;
    if (!f) return VEL_OK;
    const char *lost = atomic_get_relaxed(&f->lost);
    int e = !lost && f->lease ? lease_renew(f->lease) : 0;
    if (e == ESTALE) lost = "another process has taken over, or " LEASE_NAME " was removed";
    if (!lost) lost = lock_change(in);
    if (lost) {
        atomic_set_relaxed(&f->lost, lost);
        return vel_fail(error, VEL_E_IO, ESTALE, in->path, 0,
                        "cannot write: this process no longer owns the data directory, because %s",
                        lost);
    }
    if (!e || lease_is_current(f->lease)) return VEL_OK;
    return file_fail(error, e, in->path, "renew the heartbeat in " LEASE_NAME);
}

static int refusal(const vel_directory *in) {
    vel_error error;
    return fence_check(in, &error) ? error.sys_errno : 0;
}

static int open_directly(const vel_directory *in, const char *name, int mode, int *fd) {
    *fd = file_open_at(in->fd, name, mode);
    return *fd < 0 ? errno : 0;
}

/* O_TRUNC gives a new file, because a paused predecessor may have the old one open. */
static int open_with_lease(const vel_directory *in, const char *name, int mode, int *fd) {
    int e = 0;
    if (mode & O_CREAT) {
        if (mode & O_TRUNC || !file_exists(in, name)) e = lease_create_file(fence_lease(in), name);
        else if (mode & O_EXCL) e = EEXIST;
    }
    if (!e) e = open_directly(in, name, mode & ~(O_CREAT | O_TRUNC | O_EXCL), fd);
    if (!e && (e = refusal(in))) {  /* it may be a successor's file */
        file_close(*fd);
        *fd = -1;
    }
    return e;
}

int fence_open(const vel_directory *in, const char *name, int mode, int *fd) {
    if ((mode & O_ACCMODE) == O_RDONLY) return open_directly(in, name, mode, fd);
    int e = refusal(in);
    *fd = -1;
    if (e) return e;
    return (fence_lease(in) ? open_with_lease : open_directly)(in, name, mode, fd);
}

int fence_rename(const vel_directory *in, const char *from, const char *to) {
    int e = refusal(in);
    if (e) return e;
    if (fence_lease(in)) return lease_rename_file(fence_lease(in), from, to);
    return RETRY_INTERRUPTED(renameat(in->fd, from, in->fd, to)) < 0 ? errno : 0;
}

int fence_remove(const vel_directory *in, const char *name) {
    int e = refusal(in);
    if (e) return e;
    if (fence_lease(in)) return lease_remove_file(fence_lease(in), name);
    return RETRY_INTERRUPTED(unlinkat(in->fd, name, 0)) < 0 ? errno : 0;
}
