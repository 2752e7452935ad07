/* locks.h: what the system reveals about the reach and the holder of an flock.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_PLATFORM_LOCKS_H
#define VEL_PLATFORM_LOCKS_H

#include <stdint.h>

/* Whether `fd` is on a local file system, whose locks this kernel enforces. Network file systems,
 * FUSE, the mounts of sandboxes and virtual machines, and unknown types are not. */
bool platform_locks_are_trusted(int fd);

#define PLATFORM_KERNEL_ID_MAX 64
/* Get a text that differs between machines, boots and gVisor sandboxes. False if there is none. */
bool platform_kernel_id(char out[PLATFORM_KERNEL_ID_MAX]);

/* The pid of the process that holds an flock on a file, or 0 if the system does not report it. */
int64_t platform_flock_holder(int fd);

/* The flag of open() that makes reads bypass the cache, or 0. They must be aligned to 4 KiB. */
int platform_uncached_flag(void);

#endif
