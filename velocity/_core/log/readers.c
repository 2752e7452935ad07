/* readers.c: see readers.h. */
#include "log/readers.h"

#include <fcntl.h>
#include <unistd.h>

#include "platform/files.h"

#define POLL_US 1000
#define POLLS 5000

typedef enum { BYTE_READERS, BYTE_OWNER } lock_byte;

static struct flock range_of(lock_byte byte, short type) {
    return (struct flock){.l_type = type, .l_whence = SEEK_SET, .l_start = byte, .l_len = 1};
}

static bool set_lock(const vel_directory *in, lock_byte byte, short type) {
    struct flock range = range_of(byte, type);
    return platform_range_lock(in->fd, &range) == 0;
}

static bool is_free(const vel_directory *in, lock_byte byte) {
    struct flock range = range_of(byte, F_WRLCK);
    return platform_range_query(in->fd, &range) == 0 && range.l_type == F_UNLCK;
}

vel_status readers_join(const vel_directory *in) {
    if (!set_lock(in, BYTE_READERS, F_RDLCK)) return VEL_OK;
    for (int polls = 0; !is_free(in, BYTE_OWNER); usleep(POLL_US))
        if (++polls > POLLS) return VEL_BUSY;
    return VEL_OK;
}

bool readers_exclude(const vel_directory *in) {
    if (set_lock(in, BYTE_OWNER, F_RDLCK) && is_free(in, BYTE_READERS)) return true;
    readers_admit(in);
    return false;
}

void readers_admit(const vel_directory *in) { set_lock(in, BYTE_OWNER, F_UNLCK); }
