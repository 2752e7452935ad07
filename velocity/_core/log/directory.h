/* directory.h: access to a directory through an open descriptor instead of its path.
 *
 * A path may later resolve to something else, if the directory is replaced or a symbolic link is
 * changed. The descriptor always refers to the directory that was opened. So the core opens all
 * files of a database by name, relative to this descriptor. Paths are used only for messages and
 * file observers (faults.h).
 *
 * Errors are reported as in fileio.h. Thread-safe: an open vel_directory is immutable, except in
 * lock_take and lock_release.
 */
#ifndef VEL_DIRECTORY_H
#define VEL_DIRECTORY_H

#include <dirent.h>

#include "base/base.h"
#include "log/descriptors.h"

typedef struct {
    int fd;                   /* -1: not open */
    bool read_only;           /* no file in it is created, changed or removed */
    struct vel_fence *fence;  /* set while this process is the owner (fence.h) */
    char path[VEL_PATH_MAX];  /* the path that was opened */
} vel_directory;

/* Create the directory and its parents, syncing the parent of each. They get mode 700, or 2770 in a
 * setgid directory, or the mode of the data directory that contains them.
 * VEL_OK if it already exists. */
vel_status directory_make(const char *path, vel_error *error);
/* The caller closes it with directory_close. VEL_OK, VEL_E_IO, or VEL_E_INVALID: the path is too
 * long. */
vel_status directory_open(vel_directory *d, const char *path, vel_error *error);
void directory_close(vel_directory *d);
/* Make the directory's entries durable. */
vel_status directory_sync(const vel_directory *d, vel_error *error);
/* Make the directory's own entry in its parent durable. VEL_E_FULL: no descriptor was available. */
vel_status directory_sync_name(const vel_directory *d, vel_error *error);
/* List the directory from its first entry. The caller calls file_close_listing. */
vel_status directory_list(const vel_directory *d, DIR **out, vel_error *error);
/* readdir, retried on EINTR. */
struct dirent *directory_next(DIR *d);

#endif
