/* files.c: see files.h. */
#define _GNU_SOURCE
#include "platform/files.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

static int64_t ns_of(struct timespec t) { return t.tv_sec * (int64_t)1000000000 + t.tv_nsec; }

static bool has_no_links(int fd) {
    struct stat st;
    return !fstat(fd, &st) && !st.st_nlink;
}

#ifdef __linux__

#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/vfs.h>

/* From linux/magic.h, which musl systems have only with the kernel's headers installed. */
#define EXT4_SUPER_MAGIC 0xEF53
#define BTRFS_SUPER_MAGIC 0x9123683E

int platform_sync_file(int fd) { return fdatasync(fd); }
int platform_sync_directory(int fd) { return fsync(fd); }
int platform_flush_mapping(void *map, size_t size) { return 0; }

/* This is fdatasync for a range (vfs_fsync_range in mm/msync.c). sync_file_range is no substitute:
 * it neither writes metadata nor flushes the drive's cache.
 *
 * Writeback write-protects the pages one by one, each time interrupting the writer's CPU. Unmapping
 * them first does that once. The pages of a shared mapping stay in the page cache, and dirty. */
int platform_sync_mapping(int fd, void *map, size_t size) {
    const size_t large_page = 64 << 10;
    (void)madvise(map, size & ~(large_page - 1), MADV_DONTNEED);
    return msync(map, size, MS_SYNC);
}

int platform_allocate(int fd, uint64_t offset, uint64_t size, uint64_t old_size) {
    return fallocate(fd, 0, (off_t)offset, (off_t)size);
}

/* The free blocks that root can use. ext4 reserves part of the disk for root, but keeps 2 % of all
 * blocks, at most 4096, for itself. f_bfree includes these. f_blocks is slightly less than the
 * total, so round up. */
static uint64_t blocks_for_root(int fd) {
    struct statfs fs;
    if (fstatfs(fd, &fs) < 0 || fs.f_type != EXT4_SUPER_MAGIC) return 0;
    uint64_t kept = (uint64_t)fs.f_blocks / 32;
    if (kept > 4096) kept = 4096;
    return fs.f_bfree > kept ? fs.f_bfree - kept : 0;
}

/* btrfs reports space as free that is already reserved, or still used by truncated extents. */
static uint64_t blocks_miscounted(int fd) {
    struct statfs fs;
    if (fstatfs(fd, &fs) < 0 || fs.f_type != BTRFS_SUPER_MAGIC) return 0;
    uint64_t most = ((uint64_t)16 << 20) / (uint64_t)fs.f_bsize, part = (uint64_t)fs.f_blocks / 8;
    return part < most ? part : most;
}

int platform_free_space(int fd, uint64_t *bytes) {
    struct statvfs fs;
    if (fstatvfs(fd, &fs) < 0) return -1;
    uint64_t blocks = fs.f_bavail, root = geteuid() ? 0 : blocks_for_root(fd);
    if (root > blocks) blocks = root;
    uint64_t miscounted = blocks_miscounted(fd);
    blocks = blocks > miscounted ? blocks - miscounted : 0;
    *bytes = fs.f_blocks ? blocks * fs.f_frsize : UINT64_MAX;
    return 0;
}

int platform_open_anonymous(void) {
    return (int)syscall(SYS_memfd_create, "velocity", 1u);  /* old headers lack MFD_CLOEXEC */
}

/* Older C libraries have neither preadv2 nor its flag. It fails with EAGAIN, or with EOPNOTSUPP or
 * ENOSYS if the file system or the kernel lacks it. Linux 5.9 and 5.10 may return 0 instead. */
size_t platform_read_cached(int fd, uint64_t offset, void *to, size_t size) {
#if defined(SYS_preadv2) && defined(__LP64__)
    enum { READ_NOWAIT = 8 /* RWF_NOWAIT */ };
    struct iovec part = {to, size};
    long n = syscall(SYS_preadv2, (long)fd, &part, 1L, (long)offset, 0L, (long)READ_NOWAIT);
    if (n > 0) return (size_t)n;
#endif
    return 0;
}

/* After a file's times were queried, Linux 6.13 and later give it a new modification time at the
 * next write, so that the next sync may have to write the inode. statx can omit the times. */
bool platform_is_unlinked(int fd) {
#ifdef STATX_NLINK
    struct statx links;
    if (!statx(fd, "", AT_EMPTY_PATH, STATX_NLINK, &links) && links.stx_mask & STATX_NLINK)
        return !links.stx_nlink;
#endif
    return has_no_links(fd);
}

int64_t platform_modified_ns(const struct stat *st) { return ns_of(st->st_mtim); }

int platform_directory_path(int fd, char out[PLATFORM_PATH_MAX]) {
    snprintf(out, PLATFORM_PATH_MAX, "/proc/self/fd/%d", fd);
    return 0;
}

#else

#include <sys/mount.h>

#ifndef F_OFD_SETLK /* older SDKs do not declare them */
#define F_OFD_SETLK 90
#define F_OFD_GETLK 92
#endif

/* fsync leaves the data in the drive's cache, but not every file system supports F_FULLFSYNC. */
int platform_sync_file(int fd) {
    if (fcntl(fd, F_FULLFSYNC) == 0) return 0;
    return errno == ENOTSUP || errno == EINVAL || errno == ENOTTY ? fsync(fd) : -1;
}

int platform_sync_directory(int fd) { return platform_sync_file(fd); }

int platform_flush_mapping(void *map, size_t size) { return size ? msync(map, size, MS_SYNC) : 0; }

/* Only F_FULLFSYNC flushes the drive's cache, and it has no range. */
int platform_sync_mapping(int fd, void *map, size_t size) {
    return platform_flush_mapping(map, size) < 0 ? -1 : platform_sync_file(fd);
}

/* F_PREALLOCATE adds blocks after the allocated ones, and does not change the size. */
int platform_allocate(int fd, uint64_t offset, uint64_t size, uint64_t old_size) {
    uint64_t end = offset + size;
    if (end <= old_size) return 0;
    fstore_t store = {F_ALLOCATEALL, F_PEOFPOSMODE, 0, (off_t)(end - old_size), 0};
    if (fcntl(fd, F_PREALLOCATE, &store) == 0) return ftruncate(fd, (off_t)end);
    if (errno == EINVAL) errno = ENOTSUP;  /* the arguments are valid, so the file system refuses */
    return -1;
}

/* The block counts of statvfs have only 32 bits here. */
int platform_free_space(int fd, uint64_t *bytes) {
    struct statfs fs;
    if (fstatfs(fd, &fs) < 0) return -1;
    *bytes = fs.f_blocks ? (uint64_t)fs.f_bavail * (uint64_t)fs.f_bsize : UINT64_MAX;
    return 0;
}

int platform_open_anonymous(void) { return platform_open_scratch(); }

size_t platform_read_cached(int fd, uint64_t offset, void *to, size_t size) { return 0; }
bool platform_is_unlinked(int fd) { return has_no_links(fd); }
int64_t platform_modified_ns(const struct stat *st) { return ns_of(st->st_mtimespec); }

int platform_directory_path(int fd, char out[PLATFORM_PATH_MAX]) {
    return fcntl(fd, F_GETPATH, out);
}

#endif

int platform_range_lock(int fd, struct flock *range) { return fcntl(fd, F_OFD_SETLK, range); }
int platform_range_query(int fd, struct flock *range) { return fcntl(fd, F_OFD_GETLK, range); }

static int open_unlinked(const char *directory) {
    char name[PLATFORM_PATH_MAX];
    snprintf(name, sizeof name, "%s/velocity-XXXXXX", directory);
    int fd = mkostemp(name, O_CLOEXEC);
    if (fd >= 0) unlink(name);
    return fd;
}

int platform_open_scratch(void) {
    const char *directory = getenv("TMPDIR");  /* a sandboxed program can write nowhere else */
    if (directory && *directory) return open_unlinked(directory);
    int fd = open_unlinked("/var/tmp");
    return fd >= 0 ? fd : open_unlinked("/tmp");
}
