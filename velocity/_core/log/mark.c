/* mark.c: see mark.h. */
#include "log/mark.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "log/fileio.h"

#define TICK ((int64_t)20000000)  /* ns: two ticks of the slowest kernel */

static int64_t time_changed(const struct stat *st) {
#ifdef __APPLE__
    return st->st_mtimespec.tv_sec * (int64_t)1000000000 + st->st_mtimespec.tv_nsec;
#else
    return st->st_mtim.tv_sec * (int64_t)1000000000 + st->st_mtim.tv_nsec;
#endif
}

bool mark_moved(vel_mark *m, const vel_directory *in, const char *name) {
    struct stat st;
    if (RETRY_INTERRUPTED(name ? fstatat(in->fd, name, &st, 0) : fstat(in->fd, &st))) {
        *m = (vel_mark){0};
        return true;
    }
    vel_mark now = {(uint64_t)st.st_ino, (uint64_t)st.st_size, time_changed(&st), false};
    bool same = m->settled && m->inode == now.inode && m->size == now.size &&
                m->changed == now.changed;
    if (same) return false;
    int64_t age = clock_wall_ns() - now.changed;
    now.settled = age > TICK || age < 0;
    *m = now;
    return true;
}
