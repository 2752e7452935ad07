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

#define LOOKS_MAX 10 /* a millisecond apart */
#define HOST_MAX 64  /* bytes of a host's name */
#define SYNCED " synced"
#define OWNER_MAX (HOST_MAX + 32)

/* The text of a LOCK file: the owner's pid and host, and whether its writes wait for the disk. */
static size_t owner_write(char *text, size_t size, bool synced) {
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

/* Fill the error from the file: who owns the directory. A pid says nothing alone where others have
 * the same volume: in each container the first process has the number 1. */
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

/* Lock an open LOCK file. One that only looks whether there is an owner (lock_probe) has it for a
 * moment, and writes nothing. */
static vel_status lock_file(int fd, const char *path, int64_t *holder_pid, vel_error *error) {
    int looks = LOOKS_MAX;
    while (flock(fd, LOCK_EX | LOCK_NB) < 0) {
        if (errno == EINTR) continue;
        if (errno != EWOULDBLOCK) return file_fail(error, errno, path, "lock the data directory");
        vel_status status = fail_locked(fd, path, holder_pid, error);
        if (*holder_pid || !looks--) return status;
        usleep(1000);
    }
    return VEL_OK;
}

/* Put in who we are. */
static vel_status owner_note(int fd, const char *path, bool synced, vel_error *error) {
    char text[OWNER_MAX];
    ssize_t left = RETRY_INTERRUPTED(pread(fd, text, sizeof text - 1, 0));
    if (left > 1) {  /* who closes leaves nothing */
        text[left - 1] = 0;
        char *rest = strstr(text, SYNCED);
        if (rest) *rest = 0;
        vel_report(REPORT_WARNING, path, "taken over: its last owner, process %s, did not close "
                   "the database", text);
    }
    size_t size = owner_write(text, sizeof text, synced);
    vel_status status = file_truncate(fd, path, 0, error);
    return status ? status : file_write(fd, path, 0, text, size, error);
}

/* Who has an flock on a file, as far as the system tells; else 0. */
static int64_t flock_holder(int fd) {
    struct stat st;
    char line[256], wanted[64];
    long long pid = 0;
    FILE *f = fopen("/proc/locks", "re"); /* Linux alone has it */
    if (!f) return 0;
    if (fstat(fd, &st) == 0) {
        snprintf(wanted, sizeof wanted, " %02x:%02x:%llu ", (unsigned)major(st.st_dev),
                 (unsigned)minor(st.st_dev), (unsigned long long)st.st_ino);
        while (!pid && fgets(line, sizeof line, f))
            if (strstr(line, wanted) && sscanf(line, "%*s FLOCK %*s %*s %lld", &pid) != 1) pid = 0;
    }
    fclose(f);
    return pid > 0 ? pid : 0;
}

/* Lock the directory itself. Where that cannot be done LOCK must do. */
static vel_status lock_directory(const vel_directory *in, int how, const char *path,
                                 int64_t *holder_pid, vel_error *error) {
    int looks = LOOKS_MAX;
    while (flock(in->fd, how | LOCK_NB) < 0) {
        if (errno == EINTR) continue;
        if (errno != EWOULDBLOCK) return VEL_OK;
        if (!looks--) {
            *holder_pid = flock_holder(in->fd); /* its LOCK was removed */
            return fail_open(path, *holder_pid, "", error);
        }
        usleep(1000);
    }
    return VEL_OK;
}

/* Closing alone does not unlock while a child that was just started still shares the file. */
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
    if (status == VEL_OK) status = owner_note(file, path, synced, error);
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
    /* Leave no pid that is not the owner's; a stale one does no harm, so a failure is ignored. */
    if (RETRY_INTERRUPTED(ftruncate(fd, 0)) < 0) errno = 0;
    RETRY_INTERRUPTED(flock(in->fd, LOCK_UN));
    unlock_and_close(fd);
}
