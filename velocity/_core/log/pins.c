/* pins.c: see pins.h. */
#include "log/pins.h"

#include <fcntl.h>

#include "log/fileio.h"
#include "platform/files.h"

#define NAME "WATCHES"
#define TO_END 0u /* as a size: all later bytes */

static struct flock byte_range(short type, uint64_t from, uint64_t size) {
    return (struct flock){.l_type = type, .l_whence = SEEK_SET, .l_start = (off_t)from,
                          .l_len = (off_t)size};
}

static bool set_lock(int fd, short type, uint64_t from, uint64_t size) {
    struct flock range = byte_range(type, from, size);
    return platform_range_lock(fd, &range) == 0;
}

int pin_open(const char *path) {
    vel_directory in;
    int pin = -1;
    if (directory_open(&in, path, NULL)) return -1;
    if (!file_open(&in, NAME, O_RDONLY | O_CREAT, &pin, NULL)) set_lock(pin, F_RDLCK, 0, TO_END);
    directory_close(&in);
    return pin;
}

void pin_move(int pin, uint64_t seq) {
    if (!set_lock(pin, F_RDLCK, seq, 1)) return;
    if (seq) set_lock(pin, F_UNLCK, 0, seq);
    set_lock(pin, F_UNLCK, seq + 1, TO_END);
}

uint64_t pins_lowest(const vel_directory *in, uint64_t from) {
    int fd = file_open_at(in->fd, NAME, O_RDONLY);
    if (fd < 0) return file_error_is_transient(errno) ? from : UINT64_MAX; /* unknown: keep all */
    uint64_t lowest = UINT64_MAX;
    /* The kernel reports any one lock in the range, so search again below it. */
    while (lowest > from) {
        uint64_t size = lowest == UINT64_MAX ? TO_END : lowest - from;
        struct flock range = byte_range(F_WRLCK, from, size);
        if (platform_range_query(fd, &range) < 0 || range.l_type == F_UNLCK) break;
        lowest = (uint64_t)range.l_start > from ? (uint64_t)range.l_start : from;
    }
    file_close(fd);
    return lowest;
}
