/* file_version.h: detects whether another process has changed a file or directory since it was last
 * read.
 *
 * File system timestamps are coarse: a file that changes twice within a clock tick has the same
 * timestamp after both changes. So a file that changed just before it was read is reported as
 * changed again until the tick has passed.
 *
 * Threads: a file_version belongs to its caller.
 */
#ifndef VEL_FILE_VERSION_H
#define VEL_FILE_VERSION_H

#include "base/base.h"
#include "log/directory.h"

/* Zeroed: the file has not been read yet. */
typedef struct {
    uint64_t inode, size;
    int64_t changed;          /* modification time by the file system's clock, ns */
    bool settled;             /* it was read more than a tick after that time */
} file_version;

/* Whether the directory must be listed again. Updates *m to the current version, so call it before
 * reading. Returns true if the version cannot be determined. */
bool file_version_changed(file_version *m, const vel_directory *in);
/* Get the version of an open file. On failure, returns false and sets errno. */
bool file_version_read(file_version *m, int fd);
/* Whether `name` still refers to the same file, with the same size and modification time. This is
 * exact for a file that is only appended to or replaced, provided that it is kept open, which
 * prevents the reuse of its inode. */
bool file_version_matches(const file_version *m, const vel_directory *in, const char *name);

#endif
