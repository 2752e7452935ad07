/* fileio.c: see fileio.h. */
#include "log/fileio.h"

#include <fcntl.h>
#include <stdarg.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "log/faults.h"
#include "log/fence.h"
#include "log/mapped.h"
#include "platform/files.h"
#include "platform/pages.h"

#define CALL_SIZE_MAX ((size_t)1 << 30) /* bytes per system call: macOS rejects more than INT_MAX */

/* ---- errors ---- */

/* strerror_r returns a pointer in glibc and a status elsewhere. */
static inline const char *text_returned(const char *text, const char *buffer) { return text; }
static inline const char *text_filled(int status, const char *buffer) {
    return status ? "unknown error" : buffer;
}
#define ERRNO_TEXT(e, buffer)                                                                      \
    _Generic(strerror_r(e, buffer, sizeof buffer), char *: text_returned, int: text_filled)(       \
        strerror_r(e, buffer, sizeof buffer), buffer)

static const char *errno_advice(int e) {
    switch (e) {
    case ENOSPC: return ". Free disk space: 1 MiB is enough to open the database and delete "
                        "documents";
    case EDQUOT: return ". Raise the quota or free disk space";
    case EIO: return ". Check the disk, then reopen the database";
    case EROFS: return ". Remount the file system read-write";
    case EACCES:
    case EPERM: return ". Check the file's owner and permissions";
    case EMFILE:
    case ENFILE: return ". Raise the limit on open files";
    default: return "";
    }
}

vel_status file_fail(vel_error *error, int e, const char *path, const char *format, ...) {
    char doing[128], buffer[96];
    va_list args;
    va_start(args, format);
    vsnprintf(doing, sizeof doing, format, args);
    va_end(args);
    return vel_fail(error, VEL_E_IO, e, path, 0, "cannot %s: %s%s", doing, ERRNO_TEXT(e, buffer),
                    errno_advice(e));
}

/* ---- files ---- */

static const char *name_of(const char *path) {
    const char *slash = strrchr(path, '/');
    return slash ? slash + 1 : path;
}

/* Keep a file that another user (such as root) creates accessible to the directory's owner, by
 * copying the directory's owner, group and mode. A process that may not change the owner sets only
 * the group and the mode. The owner's own files permit no more than the directory does, and in a
 * group-writable directory they are made readable and writable by the group. */
static void inherit_owner(const vel_directory *in, int fd) {
    struct stat directory, file;
    if (RETRY_INTERRUPTED(fstat(in->fd, &directory)) < 0 ||
        RETRY_INTERRUPTED(fstat(fd, &file)) < 0)
        return;
    if (file.st_uid == directory.st_uid && file.st_gid == directory.st_gid) {
        mode_t mode = file.st_mode & (directory.st_mode | 0600) & 0777;
        if (directory.st_mode & S_IWGRP) mode |= 0060;
        if (mode != (file.st_mode & 0777)) RETRY_INTERRUPTED(fchmod(fd, mode));
        return;
    }
    if (RETRY_INTERRUPTED(fchmod(fd, (directory.st_mode & 0664) | 0600)) < 0) return;
    if (RETRY_INTERRUPTED(fchown(fd, directory.st_uid, directory.st_gid)) < 0 &&
        RETRY_INTERRUPTED(fchown(fd, (uid_t)-1, directory.st_gid)) < 0)
        return;
}

vel_status file_open(const vel_directory *in, const char *path, int mode, int *fd,
                     vel_error *error) {
    file_call call;
    int e = call_begin(&call, FAULT_OPEN, path, NULL);
    bool is_new = (mode & O_CREAT) && !file_exists(in, path);
    *fd = -1;
    if (!e) e = fence_open(in, name_of(path), mode, fd);
    if (!e && (is_new || (mode & O_TRUNC && fence_lease(in)))) inherit_owner(in, *fd);
    if (!call_end(&call, e)) return VEL_OK;
    if (mode != O_RDONLY && fence_check(in, error)) return VEL_E_IO;
    return file_fail(error, e, path, mode & O_CREAT ? "open or create the file" : "open the file");
}

vel_status file_open_temporary(const char *path, int *fd, vel_error *error) {
    *fd = file_open_anonymous();
    return *fd >= 0 ? VEL_OK : file_fail(error, errno, path, "create a temporary file");
}

static __thread bool reads_nowait;

void file_reads_nowait(bool on) { reads_nowait = on; }

/* Every failure is VEL_BUSY. Injected faults and observers apply only to the blocking read. */
static vel_status read_nowait(int fd, uint64_t offset, void *to, size_t size, size_t *got) {
    if (atomic_get_relaxed(&faults_armed) & (WATCHED | 1u << FAULT_READ)) return VEL_BUSY;
    *got = platform_read_cached(fd, offset, to, size);
    return *got ? VEL_OK : VEL_BUSY;
}

vel_status file_read(int fd, const char *path, uint64_t offset, void *to, size_t size, size_t *got,
                     vel_error *error) {
    if (reads_nowait) return read_nowait(fd, offset, to, size, got);
    file_call call;
    int e = call_begin(&call, FAULT_READ, path, NULL);
    *got = 0;
    while (!e && *got < size) {
        size_t part = size - *got < CALL_SIZE_MAX ? size - *got : CALL_SIZE_MAX;
        ssize_t n = pread(fd, (uint8_t *)to + *got, part, (off_t)(offset + *got));
        if (n == 0) break;
        if (n > 0) *got += (size_t)n;
        else if (errno != EINTR) e = errno;
    }
    if (!call_end(&call, e)) return VEL_OK;
    return file_fail(error, e, path, "read %zu bytes at offset %llu", size,
                   (unsigned long long)offset);
}

/* Returns 0 or an errno. */
static int write_all(int fd, uint64_t offset, const uint8_t *from, size_t size) {
    while (size) {
        ssize_t n = pwrite(fd, from, size < CALL_SIZE_MAX ? size : CALL_SIZE_MAX, (off_t)offset);
        if (n == 0) return EIO;
        if (n < 0) {
            if (errno == EINTR) continue;
            return errno;
        }
        from += n;
        offset += (uint64_t)n;
        size -= (size_t)n;
    }
    return 0;
}

vel_status file_write(int fd, const char *path, uint64_t offset, const void *from, size_t size,
                      vel_error *error) {
    file_call call;
    int e = call_begin(&call, FAULT_WRITE, path, NULL);
    if (!e) e = write_all(fd, offset, from, size);
    else if (call.flags & FAULT_SHORT) write_all(fd, offset, from, size / 2);
    if (!call_end(&call, e)) return VEL_OK;
    return file_fail(error, e, path, "write %zu bytes at offset %llu", size,
                   (unsigned long long)offset);
}

vel_status file_sync(int fd, const char *path, vel_error *error) {
    file_call call;
    int e = call_begin(&call, FAULT_SYNC, path, NULL);
    while (!e && platform_sync_file(fd) < 0)
        if (errno != EINTR) e = errno;
    if (!call_end(&call, e)) return VEL_OK;
    return file_fail(error, e, path, "sync the file to disk");
}

vel_status file_sync_mapped(int fd, const char *path, uint8_t *map, uint64_t size,
                            vel_error *error) {
    if (map && RETRY_INTERRUPTED(platform_flush_mapping(map, (size_t)size)) < 0)
        return file_fail(error, errno, path, "sync the memory-mapped file");
    return file_sync(fd, path, error);
}

vel_status file_sync_prefix(int fd, const char *path, uint8_t *map, uint64_t size,
                            vel_error *error) {
    file_call call;
    int e = call_begin(&call, FAULT_SYNC, path, NULL);
    if (!e && RETRY_INTERRUPTED(platform_sync_mapping(fd, map, (size_t)size)) < 0) e = errno;
    /* That skips a page of the file while a private one is mapped in its place. */
    if (!e && mapped_ever_lost() && RETRY_INTERRUPTED(platform_sync_file(fd)) < 0) e = errno;
    if (!call_end(&call, e)) return VEL_OK;
    return file_fail(error, e, path, "sync the file to disk");
}

static int write_zeros(int fd, uint64_t offset, uint64_t size) {
    static const uint8_t zeros[16384];
    while (size) {
        size_t part = size < sizeof zeros ? (size_t)size : sizeof zeros;
        int e = write_all(fd, offset, zeros, part);
        if (e) return e;
        offset += part;
        size -= part;
    }
    return 0;
}

/* Allocate blocks up to offset + size and grow the file. Returns 0 or an errno. */
static int allocate_blocks(int fd, uint64_t offset, uint64_t size, uint64_t old_size) {
    return RETRY_INTERRUPTED(platform_allocate(fd, offset, size, old_size)) < 0 ? errno : 0;
}

static bool is_unsupported(int e) { return e == EOPNOTSUPP || e == ENOTSUP || e == ENOSYS; }

vel_status file_allocate(int fd, const char *path, uint64_t offset, uint64_t size,
                         vel_error *error) {
    if (size == 0) return VEL_OK;
    uint64_t old_size;
    vel_status status = file_size(fd, path, &old_size, error);
    if (status) return status;
    file_call call;
    int e = call_begin(&call, FAULT_ALLOCATE, path, NULL);
    if (!e) e = allocate_blocks(fd, offset, size, old_size);
    if (is_unsupported(e)) e = write_zeros(fd, offset, size);
    if (!e) return call_end(&call, 0), VEL_OK;
    /* Part of the range may have been allocated. Free it, since the disk is probably full. */
    uint64_t new_size;
    if (file_size(fd, path, &new_size, NULL) == VEL_OK && new_size > old_size &&
        RETRY_INTERRUPTED(ftruncate(fd, (off_t)old_size)) < 0) {
        /* Report the original error. The excess part of the file reads as zeros. */
    }
    call_end(&call, e);
    return file_fail(error, e, path, "grow the log by %llu bytes", (unsigned long long)size);
}

uint64_t file_allocated(const vel_directory *in, const char *name) {
    struct stat st;
    if (RETRY_INTERRUPTED(fstatat(in->fd, name, &st, AT_SYMLINK_NOFOLLOW)) < 0) return 0;
    uint64_t size = (uint64_t)st.st_size, blocks = (uint64_t)st.st_blocks * 512;
    return blocks < size ? blocks : size;
}

void file_set_allocated(const vel_directory *in, const char *name, uint64_t size) {
    bool is_new = !file_exists(in, name);
    uint64_t old_size = 0, allocated = file_allocated(in, name);
    int fd, e = fence_open(in, name, O_RDWR | O_CREAT | O_NOFOLLOW, &fd);
    if (e) return;
    if (is_new) inherit_owner(in, fd);
    bool failed = file_size(fd, name, &old_size, NULL) ||
                  (size < old_size && RETRY_INTERRUPTED(ftruncate(fd, (off_t)size)) < 0);
    if (!failed && size > allocated) {
        uint64_t from = allocated < old_size ? 0 : old_size;  /* a copy of the file may be sparse */
        e = allocate_blocks(fd, from, size - from, old_size);
    }
    if (is_unsupported(e) && size > old_size) write_zeros(fd, old_size, size - old_size);
    file_close(fd);
}

uint64_t file_system_free(int fd) {
    uint64_t bytes;
    return RETRY_INTERRUPTED(platform_free_space(fd, &bytes)) < 0 ? UINT64_MAX : bytes;
}

vel_status file_truncate(int fd, const char *path, uint64_t size, vel_error *error) {
    file_call call;
    int e = call_begin(&call, FAULT_TRUNCATE, path, NULL);
    while (!e && ftruncate(fd, (off_t)size) < 0)
        if (errno != EINTR) e = errno;
    if (!call_end(&call, e)) return VEL_OK;
    return file_fail(error, e, path, "resize the file to %llu bytes", (unsigned long long)size);
}

vel_status file_size(int fd, const char *path, uint64_t *size, vel_error *error) {
    struct stat st;
    if (RETRY_INTERRUPTED(fstat(fd, &st)) < 0)
        return file_fail(error, errno, path, "get the file size");
    *size = (uint64_t)st.st_size;
    return VEL_OK;
}

bool file_is_unlinked(int fd) { return platform_is_unlinked(fd); }

vel_status file_rename(const vel_directory *in, const char *from, const char *to,
                       vel_error *error) {
    file_call call;
    int e = call_begin(&call, FAULT_RENAME, from, to);
    if (!e) e = fence_rename(in, name_of(from), name_of(to));
    if (!call_end(&call, e)) return VEL_OK;
    if (fence_check(in, error)) return VEL_E_IO;
    return file_fail(error, e, to, "rename a new file into place");
}

vel_status file_remove(const vel_directory *in, const char *path, vel_error *error) {
    file_call call;
    int e = call_begin(&call, FAULT_REMOVE, path, NULL);
    if (!e && (e = fence_remove(in, name_of(path))) == ENOENT) e = 0;
    if (!call_end(&call, e)) return VEL_OK;
    if (fence_check(in, error)) return VEL_E_IO;
    return file_fail(error, e, path, "remove the file");
}

void file_discard(const vel_directory *in, const char *path) { (void)file_remove(in, path, NULL); }

bool file_exists(const vel_directory *in, const char *path) {
    return RETRY_INTERRUPTED(faccessat(in->fd, name_of(path), F_OK, 0)) == 0 || errno != ENOENT;
}

/* Map at the address `at`, or anywhere if it is NULL. Returns 0 or an errno. */
static int map_shared(int fd, void *at, uint64_t size, uint8_t **out) {
    int how = MAP_SHARED | (at ? MAP_FIXED : 0);
    void *map = mmap(at, (size_t)size, PROT_READ | PROT_WRITE, how, fd, 0);
    if (map == MAP_FAILED) return errno;
    /* A fork that wrote through the mapping would write into its parent's log. */
    int e = platform_exclude_from_fork(map, (size_t)size) < 0 ? errno : 0;
    if (e && !at) munmap(map, (size_t)size);
    else *out = map;
    return e;
}

vel_status file_map(int fd, const char *path, uint64_t size, uint8_t **out, vel_error *error) {
    file_call call;
    int e = call_begin(&call, FAULT_MAP, path, NULL);
    *out = NULL;
    if (!e) e = map_shared(fd, NULL, size, out);
    if (!e && mapped_begin(*out, size)) {
        munmap(*out, (size_t)size);
        *out = NULL;
        e = ENOMEM;
    }
    if (!call_end(&call, e)) return VEL_OK;
    if (e == ENODEV || e == EINVAL)
        return file_fail(error, e, path, "memory-map the file (the database must be on a file "
                                         "system with shared mappings, such as a local disk)");
    return file_fail(error, e, path, "memory-map %llu bytes", (unsigned long long)size);
}

vel_status file_remap(int fd, const char *path, uint64_t size, uint8_t *map,
                      vel_error *error) {
    int e = map_shared(fd, map, size, &map);
    if (e) return file_fail(error, e, path, "remap %llu bytes", (unsigned long long)size);
    mapped_restored(map);
    return VEL_OK;
}

void file_unmap(uint8_t *map, uint64_t size) {
    if (!map) return;
    mapped_end(map);
    munmap(map, (size_t)size);
}

/* ---- entire files ---- */

bool file_error_is_transient(int sys_errno) {
    return sys_errno == ENOSPC || sys_errno == EDQUOT || sys_errno == EMFILE ||
           sys_errno == ENFILE || sys_errno == ENOMEM;
}

vel_status file_staged_path(char out[VEL_PATH_MAX], const char *path, vel_error *error) {
    int n = snprintf(out, VEL_PATH_MAX, "%s.tmp", path);
    if (n > 0 && n < VEL_PATH_MAX) return VEL_OK;
    return vel_fail(error, VEL_E_INVALID, 0, path, 0, "the path is too long");
}

static vel_status full_if_transient(vel_status status, vel_error *error) {
    return status && error && file_error_is_transient(error->sys_errno) ? error->status = VEL_E_FULL
                                                                        : status;
}

vel_status file_stage(const vel_directory *in, const char *path, const void *from, size_t size,
                      vel_error *error) {
    char staged[VEL_PATH_MAX];
    int fd;
    vel_status status = file_staged_path(staged, path, error);
    if (!status) status = file_open(in, staged, O_WRONLY | O_CREAT | O_TRUNC, &fd, error);
    if (!status) {
        status = file_write(fd, staged, 0, from, size, error);
        if (!status) status = file_sync(fd, staged, error);
        file_close(fd);
        if (status) file_discard(in, staged);
    }
    return full_if_transient(status, error);
}

vel_status file_commit_staged(const vel_directory *in, const char *path, vel_error *error) {
    char staged[VEL_PATH_MAX];
    vel_status status = file_staged_path(staged, path, error);
    if (!status && (status = file_rename(in, staged, path, error))) file_discard(in, staged);
    return full_if_transient(status, error);
}

vel_status file_exchange(const vel_directory *in, const char *path, const void *from, size_t size,
                         vel_error *error) {
    vel_status status = file_stage(in, path, from, size, error);
    return status ? status : file_commit_staged(in, path, error);
}

vel_status file_replace(const vel_directory *in, const char *path, const void *from, size_t size,
                        bool *in_place, vel_error *error) {
    vel_status status = file_exchange(in, path, from, size, error);
    if (in_place && !status) *in_place = true;  /* a failed retry must not clear it */
    return status ? status : directory_sync(in, error);
}

vel_status file_load(const vel_directory *in, const char *path, uint64_t size_max, vel_buffer *out,
                     vel_error *error) {
    vel_error own;
    if (!error) error = &own;
    int fd;
    vel_status status = file_open(in, path, O_RDONLY, &fd, error);
    if (status) return error->sys_errno == ENOENT ? VEL_NOT_FOUND : status;
    uint64_t size = 0;
    size_t got = 0;
    status = file_size(fd, path, &size, error);
    if (status == VEL_OK && size > size_max)
        status = vel_fail(error, VEL_E_TOO_LARGE, 0, path, size_max,
                          "the file has %llu bytes, which exceeds the limit of %llu",
                          (unsigned long long)size, (unsigned long long)size_max);
    if (status == VEL_OK && buffer_reserve(out, (size_t)size) != VEL_OK)
        status = vel_fail(error, VEL_E_NOMEM, 0, path, 0, "cannot allocate %llu bytes",
                          (unsigned long long)size);
    if (status == VEL_OK && size)
        status = file_read(fd, path, 0, out->data + out->size, (size_t)size, &got, error);
    if (status == VEL_OK) out->size += got;
    file_close(fd);
    return status;
}
