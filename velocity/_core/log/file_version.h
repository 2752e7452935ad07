/* file_version.h: tells whether a file or directory that others write has changed since it was last
 * read.
 *
 * Clocks of file systems are coarse: a file that changes twice within a tick has the same time
 * after both changes. So a file that changed just before it was read counts as changed once more,
 * until the tick is over.
 *
 * Threads: a mark belongs to its caller.
 */
#ifndef VEL_FILE_VERSION_H
#define VEL_FILE_VERSION_H

#include "base/base.h"
#include "log/directory.h"

/* Zeroed: nothing was read yet. */
typedef struct {
    uint64_t inode, size;
    int64_t changed;          /* by the file system's clock, ns */
    bool settled;             /* it was read well after that */
} file_version;

/* Whether the directory must be listed again. The mark then says that it was read at this moment,
 * so call this before you read. If it cannot be found out, the answer is yes. */
bool file_version_changed(file_version *m, const vel_directory *in);
/* Mark an open file. False, with errno, on failure. */
bool file_version_read(file_version *m, int fd);
/* Whether a name still refers to the marked file, with the same size and time. This is exact for a
 * file that is only appended to or replaced, while it is open: its inode is not reused then. */
bool file_version_matches(const file_version *m, const vel_directory *in, const char *name);

#endif
