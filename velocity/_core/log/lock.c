/* lock.c: see lock.h. */
#include "log/lock.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/random.h"
#include "base/report.h"
#include "log/fence.h"
#include "log/fileio.h"
#include "log/manifest.h"
#include "platform/locks.h"

#define RETRIES_MAX 10 /* one millisecond apart */
#define HOST_MAX 64  /* longest host name in bytes */
#define SYNCED " synced"
#define BY_FLOCK " flock="
#define BY_LEASE " lease="

/* The contents of LOCK. A pid alone is ambiguous on a shared volume: the first process of every
 * container has pid 1. */
typedef struct {
    int64_t pid;  /* 0: none */
    char host[HOST_MAX + 1];
    bool synced;
    bool flock_only;  /* it has no heartbeat, because it trusts the file system's locks */
} lock_owner;

static lock_owner owner_read(const vel_directory *in, bool uncached) {
    char line[LOCK_LINE_MAX];
    long long pid = 0;
    (void)fence_read_line(in, uncached, line);
    lock_owner owner = {.synced = strstr(line, SYNCED), .flock_only = strstr(line, BY_FLOCK)};
    sscanf(line, "%lld%*1[ ]%64[^ \n]", &pid, owner.host);
    owner.pid = pid > 0 && pid <= INT32_MAX ? pid : 0;
    return owner;
}

/* Record this process as the owner. */
static vel_status owner_store(const vel_directory *in, int fd, const char *path, bool synced,
                              vel_error *error) {
    char host[HOST_MAX + 1] = "", *line = in->fence->line;
    unsigned long long token;
    vel_status status = random_bytes(&token, sizeof token, error);
    if (!status) status = file_truncate(fd, path, 0, error);
    if (status) return status;
    if (gethostname(host, HOST_MAX) < 0) *host = 0;
    snprintf(line, LOCK_LINE_MAX, "%d %s%s%s%016llx\n", (int)getpid(), host, synced ? SYNCED : "",
             fence_lease(in) ? BY_LEASE : BY_FLOCK, token);
    return file_write(fd, path, 0, line, strlen(line), error);
}

static vel_status fail_open(const lock_owner *owner, const char *detail, const char *path,
                            int64_t *holder_pid, vel_error *error) {
    *holder_pid = owner->pid;
    if (!owner->pid)
        return vel_fail(error, VEL_E_LOCKED, 0, path, 0,
                        "the database is open in another process%s", detail);
    return vel_fail(error, VEL_E_LOCKED, 0, path, 0, "the database is open in process %lld%s%s%s",
                    (long long)owner->pid, *owner->host ? " on host " : "", owner->host, detail);
}

/* The error for a LOCK on which another process has an flock. */
static vel_status fail_locked(const vel_directory *in, const char *path, int64_t *holder_pid,
                              vel_error *error) {
    char own[HOST_MAX + 1] = "";
    lock_owner owner = owner_read(in, false);
    if (gethostname(own, HOST_MAX) < 0) *own = 0;
    bool here = !*owner.host || !strcmp(owner.host, own);
    if (owner.pid && here && kill((pid_t)owner.pid, 0) < 0 && errno != EPERM) owner.pid = 0;
    return fail_open(&owner, "", path, holder_pid, error);
}

static vel_status fail_leased(const vel_directory *in, const char *path, int64_t *holder_pid,
                              vel_error *error) {
    lock_owner owner = owner_read(in, true);
    return fail_open(&owner, ", probably in another sandbox or machine", path, holder_pid, error);
}

/* Through a file system with untrusted locks, nothing shows that an owner without a heartbeat has
 * exited. */
static vel_status refuse_flock_only(const vel_directory *in, const char *path, int64_t *holder_pid,
                                    vel_error *error) {
    if (platform_locks_are_trusted(in->fd)) return VEL_OK;
    lock_owner owner = owner_read(in, true);
    if (!owner.flock_only) return VEL_OK;
    return fail_open(&owner, ", whose lock is not visible through this mount. If that process has "
                             "exited, or this directory is a copy, delete the LOCK file",
                     path, holder_pid, error);
}

/* Open and lock LOCK. Retry if no live owner is recorded, because lock_probe holds the lock briefly
 * without writing to the file. */
static vel_status lock_file(const vel_directory *in, const char *path, int mode, int *fd,
                            int64_t *holder_pid, vel_error *error) {
    int retries = RETRIES_MAX;
    vel_status status = file_open(in, path, O_RDWR | O_CREAT | mode, fd, error);
    if (status) return status;
    while (flock(*fd, LOCK_EX | LOCK_NB) < 0) {
        if (errno == EINTR) continue;
        if (errno != EWOULDBLOCK) return file_fail(error, errno, path, "lock the data directory");
        status = fail_locked(in, path, holder_pid, error);
        if (*holder_pid || !retries--) return status;
        usleep(1000);
    }
    return VEL_OK;
}

/* Lock the directory itself. If the file system does not support that, rely on LOCK alone. */
static vel_status lock_directory(const vel_directory *in, int how, const char *path,
                                 int64_t *holder_pid, vel_error *error) {
    int retries = RETRIES_MAX;
    while (flock(in->fd, how | LOCK_NB) < 0) {
        if (errno == EINTR) continue;
        if (errno != EWOULDBLOCK) return VEL_OK;
        if (!retries--) {
            lock_owner owner = {.pid = platform_flock_holder(in->fd)};  /* its LOCK was removed */
            return fail_open(&owner, "", path, holder_pid, error);
        }
        usleep(1000);
    }
    return VEL_OK;
}

/* close() alone does not unlock while a newly spawned child still shares the file description. */
static void unlock_and_close(int fd) {
    if (fd >= 0) RETRY_INTERRUPTED(flock(fd, LOCK_UN));
    file_close(fd);
}

static vel_status lock_path(char path[VEL_PATH_MAX], const vel_directory *in, vel_error *error) {
    int n = snprintf(path, VEL_PATH_MAX, "%s/" LOCK_NAME, in->path);
    if (n > 0 && n < VEL_PATH_MAX) return VEL_OK;
    return vel_fail(error, VEL_E_INVALID, 0, in->path, 0, "the path is too long");
}

/* Create the fence, with a lease if locks are untrusted here or were for the previous owner. */
static vel_status fence_create(vel_directory *in, const char *path, bool *timed_out,
                               int64_t *holder_pid, vel_error *error) {
    if (!(in->fence = calloc(1, sizeof *in->fence))) return VEL_E_NOMEM;
    if (platform_locks_are_trusted(in->fd) && !lease_exists(in)) return VEL_OK;
    vel_status status = lease_take(in, &in->fence->lease, timed_out, error);
    return status == VEL_E_LOCKED ? fail_leased(in, path, holder_pid, error) : status;
}

/* Exclude the processes that flock does not reach. One without a lease writes LOCK and then looks
 * for a lease, and one with a lease reads LOCK after taking it, so at least one sees the other. */
static vel_status become_owner(vel_directory *in, const char *path, bool synced, int *fd,
                               int64_t *holder_pid, vel_error *error) {
    bool timed_out = false;
    vel_status status = refuse_flock_only(in, path, holder_pid, error);
    if (!status) status = fence_create(in, path, &timed_out, holder_pid, error);
    if (!status && fence_lease(in)) status = refuse_flock_only(in, path, holder_pid, error);
    if (status) return status;
    lock_owner previous = owner_read(in, fence_lease(in));
    if (previous.pid)  /* a clean close leaves the file empty */
        vel_report(REPORT_WARNING, path, "the previous owner (process %lld%s%s) did not close the "
                   "database. Taking over its lock", (long long)previous.pid,
                   *previous.host ? " " : "", previous.host);
    if (timed_out) {  /* replace the file, which a paused owner may be about to write */
        unlock_and_close(*fd);
        status = lock_file(in, path, O_TRUNC, fd, holder_pid, error);
    }
    if (!status) status = owner_store(in, *fd, path, synced, error);
    if (status) return status;
    file_version version = {0};
    (void)file_version_read(&version, *fd);
    if ((!fence_lease(in) && lease_exists(in)) || fence_check(in, NULL))
        return fail_open(&(lock_owner){0}, "", path, holder_pid, error);
    in->fence->version = version;
    return VEL_OK;
}

vel_status lock_take(vel_directory *in, bool synced, int *fd, int64_t *holder_pid,
                     vel_error *error) {
    char path[VEL_PATH_MAX];
    int file = -1;
    *holder_pid = 0;
    vel_status status = lock_path(path, in, error);
    if (!status) status = lock_file(in, path, 0, &file, holder_pid, error);
    if (!status) status = lock_directory(in, LOCK_EX, path, holder_pid, error);
    if (!status) status = become_owner(in, path, synced, &file, holder_pid, error);
    if (status) lock_release(in, file);
    *fd = status ? -1 : file;
    return status;
}

vel_status lock_take_directory(vel_directory *in, vel_error *error) {
    int64_t pid;
    bool timed_out;
    vel_status status = lock_directory(in, LOCK_EX, in->path, &pid, error);
    /* Do not replace the paused owner of a database that the caller will refuse to overwrite. */
    if (!status && !manifest_exists(in))
        status = fence_create(in, in->path, &timed_out, &pid, error);
    if (status) lock_release(in, -1);
    return status;
}

vel_status lock_probe(const vel_directory *in, bool watch, int64_t *holder_pid, vel_error *error) {
    char path[VEL_PATH_MAX];
    *holder_pid = 0;
    vel_status status = lock_path(path, in, error);
    if (status) return status;
    int fd = file_open_at(in->fd, LOCK_NAME, O_RDONLY);
    if (fd >= 0 && RETRY_INTERRUPTED(flock(fd, LOCK_SH | LOCK_NB)) == 0) {
        RETRY_INTERRUPTED(flock(fd, LOCK_UN));
    } else if (fd >= 0 && errno == EWOULDBLOCK) {
        status = fail_locked(in, path, holder_pid, error);
    }
    file_close(fd);
    if (!status) status = lock_directory(in, LOCK_SH, path, holder_pid, error);
    if (status) return status;
    RETRY_INTERRUPTED(flock(in->fd, LOCK_UN));
    if (lease_is_held(in, watch)) return fail_leased(in, path, holder_pid, error);
    return watch ? refuse_flock_only(in, path, holder_pid, error) : VEL_OK;
}

bool lock_owner_syncs(const vel_directory *in) {
    int64_t pid;
    return owner_read(in, false).synced && lock_probe(in, false, &pid, NULL) == VEL_E_LOCKED;
}

void lock_release(vel_directory *in, int fd) {
    /* If clearing the line fails, the next owner treats it as that of a crashed process. */
    bool clears = in->fence && *in->fence->line && !fence_check(in, NULL);
    if (clears && RETRY_INTERRUPTED(ftruncate(fd, 0)) < 0) errno = 0;
    lease_release(fence_lease(in));
    free(in->fence);
    in->fence = NULL;
    RETRY_INTERRUPTED(flock(in->fd, LOCK_UN));
    unlock_and_close(fd);
}
