/* fence.h: keeps an owner that has been replaced from changing the directory and from acknowledging
 * writes. See docs/internals/ownership.md.
 *
 * An owner has been replaced, permanently, once LOCK lacks its line or it has lost its lease. Every
 * check passes in a directory that this process has not locked.
 *
 * A holder of a lease can be paused between any check and its next system call. Once it has been
 * replaced, each of its calls is harmless:
 * - A file that it creates, renames or removes must pass through its transit directory, which no
 *   longer exists. After it opens a file for writing, it sends a heartbeat, which fails.
 * - It may write an open run, compaction output, MANIFEST or LOCK, but the successor writes new
 *   files under these names.
 * - In an open segment, it affects only bytes after the frames that the successor has recovered.
 *   The successor records that size, and starts a new segment.
 * - It sends a heartbeat after a sync. If that succeeds, any successor reads the frames.
 * - It reads the clock before and after it stores an unsynced frame, and before it returns a
 *   document, and sends a heartbeat if the last one is too old.
 *
 * Thread-safe.
 */
#ifndef VEL_FENCE_H
#define VEL_FENCE_H

#include "base/base.h"
#include "log/directory.h"
#include "log/file_version.h"
#include "log/lease.h"

#define LOCK_NAME "LOCK"
#define LOCK_LINE_MAX 128

typedef struct vel_fence {
    owner_lease *lease;        /* NULL: flock alone protects the directory */
    const char *lost;          /* how the owner was replaced, or NULL; atomic */
    char line[LOCK_LINE_MAX];  /* what it has written to LOCK; empty until then */
    file_version version;      /* of LOCK with that line; zero until it has been read back */
} vel_fence;

VEL_INLINE owner_lease *fence_lease(const vel_directory *in) {
    return in->fence ? in->fence->lease : NULL;
}

/* Read the file that is now named LOCK. Returns 0, or an errno with an empty line. */
int fence_read_line(const vel_directory *in, bool uncached, char line[LOCK_LINE_MAX]);

/* Ask the file system whether this process is still the owner. VEL_OK or VEL_E_IO. */
vel_status fence_check(const vel_directory *in, vel_error *error);
/* Whether a failure of fence_check is permanent. */
VEL_INLINE bool fence_is_lost(const vel_directory *in) {
    return in->fence && atomic_get_relaxed(&in->fence->lost);
}
/* Whether this process may assume that it is the owner. Makes no system call. */
VEL_INLINE bool fence_is_current(const vel_directory *in) {
    const vel_fence *f = in->fence;
    return !f || (!atomic_get_relaxed(&f->lost) && (!f->lease || lease_is_current(f->lease)));
}

/* As openat, renameat and unlinkat, but a replaced owner can only open files for reading. They
 * return 0 or an errno. */
int fence_open(const vel_directory *in, const char *name, int mode, int *fd);
int fence_rename(const vel_directory *in, const char *from, const char *to);
int fence_remove(const vel_directory *in, const char *name);

#endif
