/* fileio.h: makes every system call on files for the core. Tests let these calls fail.
 *
 * Each function returns VEL_OK or fills *error: VEL_E_IO with errno and path, and a text that says
 * what failed and what to do. Interrupted calls are repeated, and short reads and writes are
 * continued. *got tells when a read has met the end of the file. After a real failure no call is
 * repeated, least of all fsync: the kernel may have dropped the pages.
 *
 * Messages and watchers get the whole path of a file. The file itself is looked up by its name, the
 * part behind the last slash, in the open directory that the caller gives.
 *
 * Thread-safe: files are plain descriptors.
 */
#ifndef VEL_FILEIO_H
#define VEL_FILEIO_H

#include "base/base.h"
#include "log/descriptors.h"
#include "log/directory.h"

/* Repeat a system call while a signal interrupts it. NFS and FUSE can interrupt any call. */
#define RETRY_INTERRUPTED(call)                                                                    \
    __extension__({                                                                                \
        __typeof__(call) result_;                                                                  \
        do result_ = (call);                                                                       \
        while (result_ < 0 && errno == EINTR);                                                     \
        result_;                                                                                   \
    })

/* Fill *error (may be NULL): "cannot " and the format, then why, and what to do. e: an errno.
 * Returns VEL_E_IO. */
vel_status file_fail(vel_error *error, int e, const char *path, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* Whether a call failed because something is used up that may soon be free again. */
bool file_error_is_transient(int sys_errno);
/* Whether a call failed because the disk has no room. */
VEL_INLINE bool file_error_is_disk_full(const vel_error *error) {
    return error->sys_errno == ENOSPC || error->sys_errno == EDQUOT;
}

/* mode: O_* flags. Close *fd with file_close (descriptors.h). */
vel_status file_open(const vel_directory *in, const char *path, int mode, int *fd,
                     vel_error *error);
vel_status file_read(int fd, const char *path, uint64_t offset, void *to, size_t size, size_t *got,
                     vel_error *error);
vel_status file_write(int fd, const char *path, uint64_t offset, const void *from, size_t size,
                      vel_error *error);
/* Make data and size durable (fdatasync; F_FULLFSYNC on macOS). */
vel_status file_sync(int fd, const char *path, vel_error *error);
/* The same for a file that was written through a mapping, up to `size`. */
vel_status file_sync_mapped(int fd, const char *path, uint8_t *map, uint64_t size,
                            vel_error *error);
/* Allocate blocks for [offset, offset + size), which then read as zeros. The file grows. Where the
 * file system cannot allocate (EOPNOTSUPP), zeros are written. Requires: the range has only zeros,
 * or lies behind the end of the file. After a failure the file has its old size. */
vel_status file_allocate(int fd, const char *path, uint64_t offset, uint64_t size,
                         vel_error *error);
/* Bytes that this process may still write on the file system of fd; UINT64_MAX: it is not known. */
uint64_t file_system_free(int fd);
vel_status file_truncate(int fd, const char *path, uint64_t size, vel_error *error);
vel_status file_size(int fd, const char *path, uint64_t *size, vel_error *error);
vel_status file_rename(const vel_directory *in, const char *from, const char *to,
                       vel_error *error);
/* VEL_OK also if there is no such file. */
vel_status file_remove(const vel_directory *in, const char *path, vel_error *error);
/* Remove a file and ignore a failure: it does no harm if it stays. */
void file_discard(const vel_directory *in, const char *path);
/* Open a new file that has no name, and goes when it is closed. `path` is for messages. */
vel_status file_open_temporary(const char *path, int *fd, vel_error *error);
/* Also true if this cannot be found out: opening the file will say why. */
bool file_exists(const vel_directory *in, const char *path);
/* Map `size` bytes shared and writable, also beyond the end of the file. Forks do not inherit the
 * mapping. mapped.h says whether a store reached the file. */
vel_status file_map(int fd, const char *path, uint64_t size, uint8_t **out, vel_error *error);
/* Map the file again in the same place, after pages of it were lost. */
vel_status file_map_again(int fd, const char *path, uint64_t size, uint8_t *map, vel_error *error);
void file_unmap(uint8_t *map, uint64_t size);

/* Replace a small file by a new one, which is there whole or not at all: write path.tmp, sync it,
 * rename it, sync the directory. After a failure the old file is still there. Only if the last sync
 * failed is the new one in place: then *in_place is set (it may be NULL). VEL_E_FULL: the disk is
 * full, or there is no free descriptor. */
vel_status file_replace(const vel_directory *in, const char *path, const void *from, size_t size,
                        bool *in_place, vel_error *error);
/* The same without the directory's sync: after a power cut either file may be there. */
vel_status file_exchange(const vel_directory *in, const char *path, const void *from, size_t size,
                         vel_error *error);
/* Its two halves: write and sync the file with this ending, and rename it. */
#define FILE_STAGED ".tmp"
vel_status file_stage(const vel_directory *in, const char *path, const void *from, size_t size,
                      vel_error *error);
vel_status file_commit_staged(const vel_directory *in, const char *path, vel_error *error);
/* Append a whole file to *out. VEL_E_TOO_LARGE: it has more than size_max bytes. VEL_NOT_FOUND:
 * there is none. */
vel_status file_load(const vel_directory *in, const char *path, uint64_t size_max, vel_buffer *out,
                     vel_error *error);

#endif
