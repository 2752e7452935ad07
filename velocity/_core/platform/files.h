/* files.h: the file calls that differ between Linux and macOS. Unless stated otherwise, they
 * return -1 and set errno on failure, which includes EINTR.
 *
 * Thread-safe: no state.
 */
#ifndef VEL_PLATFORM_FILES_H
#define VEL_PLATFORM_FILES_H

#include <fcntl.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

/* Make a file's data and size durable, or a directory's entries. Both flush the drive's cache. */
int platform_sync_file(int fd);
int platform_sync_directory(int fd);
/* Make the next platform_sync_file cover the stores to a shared mapping. */
int platform_flush_mapping(void *map, size_t size);
/* Make the first `size` bytes of a file durable, which a shared mapping has at `map`. */
int platform_sync_mapping(int fd, void *map, size_t size);
/* Allocate blocks up to offset + size, and grow the file, which has `old_size` bytes. */
int platform_allocate(int fd, uint64_t offset, uint64_t size, uint64_t old_size);
/* Get the bytes that this user can still allocate, or UINT64_MAX if there is no known limit. */
int platform_free_space(int fd, uint64_t *bytes);
/* Create a file without a name, which is closed on exec. Returns its descriptor. */
int platform_open_anonymous(void);
/* Likewise, but on a disk if possible: in TMPDIR, or else in /var/tmp or /tmp. */
int platform_open_scratch(void);
/* Set or query a lock on a byte range that belongs to the open file description. Neither waits. */
int platform_range_lock(int fd, struct flock *range);
int platform_range_query(int fd, struct flock *range);

/* Read without waiting for the disk. Returns the number of bytes, or 0 if that is not possible. */
size_t platform_read_cached(int fd, uint64_t offset, void *to, size_t size);
bool platform_is_unlinked(int fd);
int64_t platform_modified_ns(const struct stat *st);

#define PLATFORM_PATH_MAX 1024
/* Get a path to an open directory, even if it has been moved. On Linux the path also follows later
 * moves. */
int platform_directory_path(int fd, char out[PLATFORM_PATH_MAX]);

#endif
