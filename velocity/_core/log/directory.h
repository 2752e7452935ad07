/* directory.h: reaches a directory by an open descriptor instead of its path.
 *
 * A path may lead somewhere else later: somebody replaces the directory, or changes a symbolic
 * link. The descriptor always means the directory that was opened. So the core looks up all files
 * of a database in this descriptor, by their names. It uses paths only for messages and watchers.
 *
 * Functions fail as those of fileio.h do. Thread-safe: what was opened does not change.
 */
#ifndef VEL_DIRECTORY_H
#define VEL_DIRECTORY_H

#include <dirent.h>

#include "base/base.h"

typedef struct {
    int fd;                   /* -1: not open */
    bool read_only;           /* no file in it is made, changed or removed */
    char path[VEL_PATH_MAX];  /* the path that was opened */
} vel_directory;

/* Make the directory and its parents, and sync each into its parent. VEL_OK also if it exists. */
vel_status directory_make(const char *path, vel_error *error);
/* The caller closes it with directory_close. VEL_OK, VEL_E_IO, or VEL_E_INVALID: the path is too
 * long. */
vel_status directory_open(vel_directory *d, const char *path, vel_error *error);
void directory_close(vel_directory *d);
/* Make the names in the directory durable. */
vel_status directory_sync(const vel_directory *d, vel_error *error);
/* Make the directory's own name in its parent durable. VEL_E_FULL: there was no free descriptor. */
vel_status directory_sync_name(const vel_directory *d, vel_error *error);
/* List the directory from its first entry. The caller calls closedir. */
vel_status directory_list(const vel_directory *d, DIR **out, vel_error *error);
/* readdir, repeated when a signal interrupts it. */
struct dirent *directory_next(DIR *d);

#endif
