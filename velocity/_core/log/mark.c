/* mark.c: see mark.h. */
#include "log/mark.h"

#include "log/fileio.h"

#include <fcntl.h>
#include <sys/stat.h>

#define TICK ((int64_t)20000000)  /* ns: two ticks of the slowest kernel */

static int64_t time_changed(const struct stat *st) {
#ifdef __APPLE__
    return st->st_mtimespec.tv_sec * (int64_t)1000000000 + st->st_mtimespec.tv_nsec;
#else
    return st->st_mtim.tv_sec * (int64_t)1000000000 + st->st_mtim.tv_nsec;
#endif
}

static file_mark mark_of(const struct stat *st) {
    return (file_mark){(uint64_t)st->st_ino, (uint64_t)st->st_size, time_changed(st), false};
}

static bool are_equal(file_mark a, file_mark b) {
    return a.inode == b.inode && a.size == b.size && a.changed == b.changed;
}

bool mark_file(file_mark *m, int fd) {
    struct stat st;
    if (RETRY_INTERRUPTED(fstat(fd, &st))) return false;
    *m = mark_of(&st);
    return true;
}

bool mark_matches(const file_mark *m, const vel_directory *in, const char *name) {
    struct stat st;
    return !RETRY_INTERRUPTED(fstatat(in->fd, name, &st, 0)) && are_equal(*m, mark_of(&st));
}

bool mark_moved(file_mark *m, const vel_directory *in) {
    file_mark now = {0};
    if (mark_file(&now, in->fd)) {
        if (m->settled && are_equal(*m, now)) return false;
        int64_t age = clock_wall_ns() - now.changed;
        now.settled = age > TICK || age < 0;
    }
    *m = now;
    return true;
}
