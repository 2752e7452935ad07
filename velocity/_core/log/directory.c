/* directory.c: see directory.h. */
#include "log/directory.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "log/faults.h"
#include "log/fileio.h"
#include "platform/files.h"

vel_status directory_open(vel_directory *d, const char *path, vel_error *error) {
    d->fd = -1;
    d->fence = NULL;
    if (strlen(path) >= sizeof d->path)
        return vel_fail(error, VEL_E_INVALID, 0, path, 0, "the path is too long");
    strcpy(d->path, path);
    d->fd = file_open_at(AT_FDCWD, path, O_RDONLY | O_DIRECTORY);
    return d->fd >= 0 ? VEL_OK : file_fail(error, errno, path, "open the directory");
}

void directory_close(vel_directory *d) {
    file_close(d->fd);
    d->fd = -1;
}

vel_status directory_list(const vel_directory *d, DIR **out, vel_error *error) {
    int fd = file_open_at(d->fd, ".", O_RDONLY | O_DIRECTORY);  /* it has its own position */
    do *out = fd < 0 ? NULL : fdopendir(fd);
    while (!*out && fd >= 0 && errno == EINTR);
    if (*out) return VEL_OK;
    int e = errno;
    file_close(fd);
    return file_fail(error, e, d->path, "list the directory");
}

struct dirent *directory_next(DIR *d) {
    struct dirent *entry;
    do errno = 0;
    while (!(entry = readdir(d)) && errno == EINTR);
    return entry;
}

/* ---- syncing ---- */

/* Returns 0 or an errno. */
static int sync_entries(int fd) {
    while (platform_sync_directory(fd) < 0) {
        /* Some network file systems do not support syncing a directory. They do not need to,
         * because entries are written through to the server. */
        if (errno == EINVAL) return 0;
        if (errno != EINTR) return errno;
    }
    return 0;
}

vel_status directory_sync(const vel_directory *d, vel_error *error) {
    file_call call;
    int e = call_begin(&call, FAULT_SYNC_DIRECTORY, d->path, NULL);
    if (!e) e = sync_entries(d->fd);
    if (!call_end(&call, e)) return VEL_OK;
    return file_fail(error, e, d->path, "sync the directory to disk");
}

/* Copy the parent directory of `path` to `out` (VEL_PATH_MAX bytes). */
static void parent_of(const char *path, char *out) {
    size_t n = strlen(path);
    while (n > 1 && path[n - 1] == '/') n--;
    while (n && path[n - 1] != '/') n--;
    while (n > 1 && path[n - 1] == '/') n--;
    if (n) memcpy(out, path, n);
    else out[n++] = '.';
    out[n] = 0;
}

/* Open and sync the directory `name`, relative to the descriptor `at`. */
static vel_status sync_opened(int at, const char *name, const char *path, vel_error *error) {
    file_call call;
    int e = call_begin(&call, FAULT_SYNC_DIRECTORY, path, NULL);
    int fd = e ? -1 : file_open_at(at, name, O_RDONLY | O_DIRECTORY);
    bool opened = e || fd >= 0;
    if (!e) e = fd < 0 ? errno : sync_entries(fd);
    file_close(fd);
    if (!call_end(&call, e)) return VEL_OK;
    vel_status status = file_fail(error, e, path, opened ? "sync the directory to disk"
                                                        : "open the directory to sync it");
    if (opened || !file_error_is_transient(e)) return status;
    /* No fsync was attempted, so it is safe to retry. */
    if (error) error->status = VEL_E_FULL;
    return VEL_E_FULL;
}

vel_status directory_sync_name(const vel_directory *d, vel_error *error) {
    char parent[VEL_PATH_MAX];
    parent_of(d->path, parent);
    return sync_opened(d->fd, "..", parent, error);
}

/* A subdirectory of a data directory gets its group and mode, and any other directory is shared
 * only by a setgid parent. When running as root, a new directory also gets its parent's owner. */
static void inherit_access(const char *path, const char *parent) {
    struct stat st;
    if (RETRY_INTERRUPTED(stat(parent, &st)) < 0) return;
    int fd = file_open_at(AT_FDCWD, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
    if (fd < 0) return;
    bool is_part = RETRY_INTERRUPTED(faccessat(fd, "../MANIFEST", F_OK, 0)) == 0;
    if (geteuid() == 0) RETRY_INTERRUPTED(fchown(fd, st.st_uid, st.st_gid));
    else if (is_part) RETRY_INTERRUPTED(fchown(fd, (uid_t)-1, st.st_gid));
    if (is_part) RETRY_INTERRUPTED(fchmod(fd, (st.st_mode & 02777) | 0700));
    else if (st.st_mode & S_ISGID) RETRY_INTERRUPTED(fchmod(fd, 02770));
    file_close(fd);
}

vel_status directory_make(const char *path, vel_error *error) {
    char parent[VEL_PATH_MAX];
    if (strlen(path) >= sizeof parent)
        return vel_fail(error, VEL_E_INVALID, 0, path, 0, "the path is too long");
    parent_of(path, parent);
    int made = RETRY_INTERRUPTED(mkdir(path, 0700));
    if (made < 0 && errno == ENOENT && strcmp(parent, path) != 0) {
        vel_status status = directory_make(parent, error);
        if (status) return status;
        made = RETRY_INTERRUPTED(mkdir(path, 0700));
    }
    if (made == 0) {
        inherit_access(path, parent);
        return sync_opened(AT_FDCWD, parent, parent, error);
    }
    int e = errno;
    struct stat st;
    if (RETRY_INTERRUPTED(stat(path, &st)) == 0) {
        if (S_ISDIR(st.st_mode)) return VEL_OK;
        return vel_fail(error, VEL_E_IO, ENOTDIR, path, 0, "not a directory");
    }
    return file_fail(error, e, path, "create the directory");
}
