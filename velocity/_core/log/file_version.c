/* file_version.c: see file_version.h. */
#include "log/file_version.h"

#include "log/fileio.h"
#include "platform/files.h"

#include <fcntl.h>
#include <sys/stat.h>

#define TICK ((int64_t)20000000)  /* ns: two ticks of the slowest kernel */

static file_version version_of(const struct stat *st) {
    int64_t changed = platform_modified_ns(st);
    return (file_version){(uint64_t)st->st_ino, (uint64_t)st->st_size, changed, false};
}

static bool are_equal(file_version a, file_version b) {
    return a.inode == b.inode && a.size == b.size && a.changed == b.changed;
}

bool file_version_read(file_version *m, int fd) {
    struct stat st;
    if (RETRY_INTERRUPTED(fstat(fd, &st))) return false;
    *m = version_of(&st);
    return true;
}

bool file_version_matches(const file_version *m, const vel_directory *in, const char *name) {
    struct stat st;
    return !RETRY_INTERRUPTED(fstatat(in->fd, name, &st, 0)) && are_equal(*m, version_of(&st));
}

bool file_version_changed(file_version *m, const vel_directory *in) {
    file_version now = {0};
    if (file_version_read(&now, in->fd)) {
        if (m->settled && are_equal(*m, now)) return false;
        int64_t age = clock_wall_ns() - now.changed;
        now.settled = age > TICK || age < 0;
    }
    *m = now;
    return true;
}
