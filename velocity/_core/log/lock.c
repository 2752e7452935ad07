/* lock.c: see lock.h. */
#include "log/lock.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/stat.h>
#ifdef __linux__
#include <sys/sysmacros.h>
#endif
#include <unistd.h>

#include "base/report.h"
#include "log/fileio.h"

#define RETRIES_MAX 10 /* one millisecond apart */
#define HOST_MAX 64  /* longest host name in bytes */
#define SYNCED " synced"
#define OWNER_MAX (HOST_MAX + 32)

/* Format the contents of LOCK: the owner's pid and host, and whether its writes are synchronous. */
static size_t owner_format(char *text, size_t size, bool synced) {
    char host[HOST_MAX + 1] = "";
    if (gethostname(host, HOST_MAX) < 0) *host = 0;
    return (size_t)snprintf(text, size, "%lld %s%s\n", (long long)getpid(), host,
                            synced ? SYNCED : "");
}

static vel_status fail_open(const char *path, int64_t pid, const char *host, vel_error *error) {
    if (!pid)
        return vel_fail(error, VEL_E_LOCKED, 0, path, 0, "the database is open in another process");
    return vel_fail(error, VEL_E_LOCKED, 0, path, 0, "the database is open in process %lld%s%s",
                    (long long)pid, *host ? " on host " : "", host);
}

/* Fill the error with the owner recorded in the file. A pid alone is ambiguous on a shared volume:
 * the first process of every container has pid 1. */
static vel_status fail_locked(int fd, const char *path, int64_t *holder_pid, vel_error *error) {
    char text[OWNER_MAX], host[HOST_MAX + 1] = "", own[HOST_MAX + 1] = "";
    long long pid = 0;
    ssize_t n = RETRY_INTERRUPTED(pread(fd, text, sizeof text - 1, 0));
    text[n > 0 ? n : 0] = 0;
    sscanf(text, "%lld %64s", &pid, host);
    if (gethostname(own, HOST_MAX) < 0) *own = 0;
    bool here = !*host || !strcmp(host, own);
    if (pid <= 0 || pid > INT32_MAX || (here && kill((pid_t)pid, 0) < 0 && errno != EPERM)) pid = 0;
    *holder_pid = pid;
    return fail_open(path, pid, host, error);
}

/* Lock an open LOCK file. Retry if no live owner is recorded, because lock_probe holds the lock
 * briefly without writing to the file. */
static vel_status lock_file(int fd, const char *path, int64_t *holder_pid, vel_error *error) {
    int retries = RETRIES_MAX;
    while (flock(fd, LOCK_EX | LOCK_NB) < 0) {
        if (errno == EINTR) continue;
        if (errno != EWOULDBLOCK) return file_fail(error, errno, path, "lock the data directory");
        vel_status status = fail_locked(fd, path, holder_pid, error);
        if (*holder_pid || !retries--) return status;
        usleep(1000);
    }
    return VEL_OK;
}

/* Record this process as the owner. */
static vel_status owner_store(int fd, const char *path, bool synced, vel_error *error) {
    char text[OWNER_MAX];
    ssize_t left = RETRY_INTERRUPTED(pread(fd, text, sizeof text - 1, 0));
    if (left > 1) {  /* a clean close leaves the file empty */
        text[left - 1] = 0;
        char *rest = strstr(text, SYNCED);
        if (rest) *rest = 0;
        vel_report(REPORT_WARNING, path, "the previous owner (process %s) did not close the "
                                         "database. Taking over its lock", text);
    }
    size_t size = owner_format(text, sizeof text, synced);
    vel_status status = file_truncate(fd, path, 0, error);
    return status ? status : file_write(fd, path, 0, text, size, error);
}

/* The pid of the process that holds an flock on a file, or 0 if the system does not report it. */
static int64_t flock_holder(int fd) {
    struct stat st;
    char line[256], file_id[64];
    long long pid = 0;
    FILE *f = fopen("/proc/locks", "re"); /* Linux only */
    if (!f) return 0;
    if (fstat(fd, &st) == 0) {
        snprintf(file_id, sizeof file_id, " %02x:%02x:%llu ", (unsigned)major(st.st_dev),
                 (unsigned)minor(st.st_dev), (unsigned long long)st.st_ino);
        while (!pid && fgets(line, sizeof line, f))
            if (strstr(line, file_id) && sscanf(line, "%*s FLOCK %*s %*s %lld", &pid) != 1) pid = 0;
    }
    fclose(f);
    return pid > 0 ? pid : 0;
}

/* Lock the directory itself. If the file system does not support that, rely on LOCK alone. */
static vel_status lock_directory(const vel_directory *in, int how, const char *path,
                                 int64_t *holder_pid, vel_error *error) {
    int retries = RETRIES_MAX;
    while (flock(in->fd, how | LOCK_NB) < 0) {
        if (errno == EINTR) continue;
        if (errno != EWOULDBLOCK) return VEL_OK;
        if (!retries--) {
            *holder_pid = flock_holder(in->fd); /* the owner's LOCK was removed */
            return fail_open(path, *holder_pid, "", error);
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

vel_status lock_take(const vel_directory *in, bool synced, int *fd, int64_t *holder_pid,
                     vel_error *error) {
    char path[VEL_PATH_MAX];
    *fd = -1;
    *holder_pid = 0;
    int n = snprintf(path, sizeof path, "%s/LOCK", in->path);
    if (n < 0 || (size_t)n >= sizeof path)
        return vel_fail(error, VEL_E_INVALID, 0, in->path, 0, "the path is too long");
    int file;
    vel_status status = file_open(in, path, O_RDWR | O_CREAT, &file, error);
    if (status == VEL_OK) status = lock_file(file, path, holder_pid, error);
    if (status == VEL_OK) status = lock_directory(in, LOCK_EX, path, holder_pid, error);
    if (status == VEL_OK) status = owner_store(file, path, synced, error);
    if (status == VEL_OK) *fd = file;
    else unlock_and_close(file);
    return status;
}

vel_status lock_probe(const vel_directory *in, int64_t *holder_pid, vel_error *error) {
    char path[VEL_PATH_MAX];
    vel_status status = VEL_OK;
    *holder_pid = 0;
    int n = snprintf(path, sizeof path, "%s/LOCK", in->path);
    if (n < 0 || (size_t)n >= sizeof path)
        return vel_fail(error, VEL_E_INVALID, 0, in->path, 0, "the path is too long");
    int fd = file_open_at(in->fd, "LOCK", O_RDONLY);
    if (fd >= 0 && RETRY_INTERRUPTED(flock(fd, LOCK_SH | LOCK_NB)) == 0) {
        RETRY_INTERRUPTED(flock(fd, LOCK_UN));
    } else if (fd >= 0 && errno == EWOULDBLOCK) {
        status = fail_locked(fd, path, holder_pid, error);
    }
    file_close(fd);
    if (!status) status = lock_directory(in, LOCK_SH, path, holder_pid, error);
    if (!status) RETRY_INTERRUPTED(flock(in->fd, LOCK_UN));
    return status;
}

bool lock_owner_syncs(const vel_directory *in) {
    char text[OWNER_MAX];
    int64_t pid;
    int fd = file_open_at(in->fd, "LOCK", O_RDONLY);
    ssize_t n = fd < 0 ? 0 : RETRY_INTERRUPTED(pread(fd, text, sizeof text - 1, 0));
    file_close(fd);
    text[n > 0 ? n : 0] = 0;
    return strstr(text, SYNCED) && lock_probe(in, &pid, NULL) == VEL_E_LOCKED;
}

void lock_release(const vel_directory *in, int fd) {
    if (fd < 0) return;
    /* Clear the pid. A stale one is harmless, so errors are ignored. */
    if (RETRY_INTERRUPTED(ftruncate(fd, 0)) < 0) errno = 0;
    RETRY_INTERRUPTED(flock(in->fd, LOCK_UN));
    unlock_and_close(fd);
}
