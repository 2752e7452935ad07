/* fileio.h: wrappers for the core's file system calls, with fault injection (faults.h).
 *
 * Each function returns VEL_OK or fills *error with VEL_E_IO, the errno, the path, and a message
 * that states what failed and how to fix it. Interrupted calls are retried, and short reads and
 * writes are continued. *got is short only if a read reaches the end of the file. A call that
 * really failed is never retried, above all fsync: the kernel may have dropped the dirty pages.
 *
 * Messages and file observers get the full path of a file. The file itself is opened by the last
 * component of the path, relative to the open directory that the caller passes.
 *
 * Thread-safe: files are plain descriptors.
 */
#ifndef VEL_FILEIO_H
#define VEL_FILEIO_H

#include "base/base.h"
#include "log/descriptors.h"
#include "log/directory.h"

/* Retry a system call on EINTR. NFS and FUSE can interrupt any call. */
#define RETRY_INTERRUPTED(call)                                                                    \
    __extension__({                                                                                \
        __typeof__(call) result_;                                                                  \
        do result_ = (call);                                                                       \
        while (result_ < 0 && errno == EINTR);                                                     \
        result_;                                                                                   \
    })

/* Fill *error (may be NULL) with "cannot ", the formatted text, the description of the errno `e`,
 * and a remedy. Returns VEL_E_IO. */
vel_status file_fail(vel_error *error, int e, const char *path, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* Whether an errno indicates resource exhaustion that may be temporary. */
bool file_error_is_transient(int sys_errno);
/* Whether a call failed because the disk or the quota is full. */
VEL_INLINE bool file_error_is_disk_full(const vel_error *error) {
    return error->sys_errno == ENOSPC || error->sys_errno == EDQUOT;
}

/* mode: O_* flags. Close *fd with file_close (descriptors.h). */
vel_status file_open(const vel_directory *in, const char *path, int mode, int *fd,
                     vel_error *error);
vel_status file_read(int fd, const char *path, uint64_t offset, void *to, size_t size, size_t *got,
                     vel_error *error);
/* While on, file_read in this thread reads only from the page cache. *got may then be short before
 * the end of the file, and VEL_BUSY replaces every error. */
void file_reads_nowait(bool on);
vel_status file_write(int fd, const char *path, uint64_t offset, const void *from, size_t size,
                      vel_error *error);
/* Make data and size durable (fdatasync; F_FULLFSYNC on macOS). */
vel_status file_sync(int fd, const char *path, vel_error *error);
/* Like file_sync, for a file whose first `size` bytes were written through a mapping. */
vel_status file_sync_mapped(int fd, const char *path, uint8_t *map, uint64_t size,
                            vel_error *error);
/* Likewise, but the file's bytes after the first `size` need not become durable. */
vel_status file_sync_prefix(int fd, const char *path, uint8_t *map, uint64_t size,
                            vel_error *error);
/* Allocate blocks for [offset, offset + size), growing the file; they read as zeros. If the file
 * system does not support allocation (EOPNOTSUPP), zeros are written. Requires: the range contains
 * only zeros or is past the end of the file. On failure the file keeps its old size. */
vel_status file_allocate(int fd, const char *path, uint64_t offset, uint64_t size,
                         vel_error *error);
/* The bytes of a file that have disk blocks; 0 if it does not exist. */
uint64_t file_allocated(const vel_directory *in, const char *name);
/* Create or resize a file whose contents are irrelevant, and allocate its blocks. Errors are
 * ignored, so injected faults and observers do not apply. */
void file_set_allocated(const vel_directory *in, const char *name, uint64_t size);
/* The bytes available to this process on the file system of `fd`; UINT64_MAX: unknown. */
uint64_t file_system_free(int fd);
vel_status file_truncate(int fd, const char *path, uint64_t size, vel_error *error);
vel_status file_size(int fd, const char *path, uint64_t *size, vel_error *error);
/* Whether an open file has been removed from its directory. False if that is unknown. */
bool file_is_unlinked(int fd);
vel_status file_rename(const vel_directory *in, const char *from, const char *to,
                       vel_error *error);
/* Returns VEL_OK if the file does not exist. */
vel_status file_remove(const vel_directory *in, const char *path, vel_error *error);
/* Remove a file that is harmless if it remains, ignoring errors. */
void file_discard(const vel_directory *in, const char *path);
/* Create an anonymous file, which is deleted when it is closed. `path` is only for messages. */
vel_status file_open_temporary(const char *path, int *fd, vel_error *error);
/* Also true if existence cannot be determined: opening the file will then report the error. */
bool file_exists(const vel_directory *in, const char *path);
/* Map `size` bytes shared and writable; the mapping may extend past the end of the file. Forks do
 * not inherit it. See mapped.h for the detection of failed mapped writes. */
vel_status file_map(int fd, const char *path, uint64_t size, uint8_t **out, vel_error *error);
/* Remap the file at the same address after a failed mapped write. */
vel_status file_remap(int fd, const char *path, uint64_t size, uint8_t *map, vel_error *error);
void file_unmap(uint8_t *map, uint64_t size);

/* Atomically replace a small file: write path.tmp, sync it, rename it, sync the directory. On
 * failure the old file remains, unless only the directory sync failed. *in_place (may be NULL) is
 * set if the new file is in place. VEL_E_FULL: the disk is full, or no descriptor is available. */
vel_status file_replace(const vel_directory *in, const char *path, const void *from, size_t size,
                        bool *in_place, vel_error *error);
/* Like file_replace, without the directory sync: either version may survive a power failure. */
vel_status file_exchange(const vel_directory *in, const char *path, const void *from, size_t size,
                         vel_error *error);
/* The two steps of file_exchange: write and sync a staged file, then rename it. */
vel_status file_stage(const vel_directory *in, const char *path, const void *from, size_t size,
                      vel_error *error);
vel_status file_commit_staged(const vel_directory *in, const char *path, vel_error *error);
/* The path of the staged file for `path`. VEL_E_INVALID: it is too long. */
vel_status file_staged_path(char out[VEL_PATH_MAX], const char *path, vel_error *error);
/* Append a file's contents to *out. VEL_E_TOO_LARGE: it has more than size_max bytes.
 * VEL_NOT_FOUND: it does not exist. */
vel_status file_load(const vel_directory *in, const char *path, uint64_t size_max, vel_buffer *out,
                     vel_error *error);

#endif
