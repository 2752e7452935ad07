/* descriptors.h: opens and closes the file descriptors of the core, and releases them in forks.
 *
 * A forked child never uses its parent's files. If it kept them open, it would hold the disk space
 * of deleted segments and runs, and the locks of a parent that has exited. A pthread_atfork handler
 * therefore replaces each of these descriptors with /dev/null in the child, so that its number is
 * not reused while inherited structures still refer to it.
 *
 * Descriptors are close-on-exec and above 2: in a daemon that has closed its standard streams,
 * anything printed would otherwise go into the file.
 *
 * Thread-safe. A fork waits for the calls in progress.
 */
#ifndef VEL_DESCRIPTORS_H
#define VEL_DESCRIPTORS_H

#include <dirent.h>

#include "base/base.h"

/* These return a descriptor, or -1 with errno. Only the functions below may close it. */

/* As openat; mode: O_* flags. Bypasses fault injection and file observers (faults.h). */
int file_open_at(int at, const char *name, int mode);
/* Create an anonymous file, which is deleted when it is closed. */
int file_open_anonymous(void);
/* Likewise, for data that should not take memory. */
int file_open_scratch(void);
/* As dup. */
int file_duplicate(int fd);

/* An fd below 0 is ignored. */
void file_close(int fd);
/* As closedir, for the result of fdopendir on such a descriptor. */
void file_close_listing(DIR *listing);

#endif
