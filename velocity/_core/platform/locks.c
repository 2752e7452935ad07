/* locks.c: see locks.h. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* O_DIRECT */
#endif
#include "platform/locks.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#ifdef __linux__
#include <sys/sysmacros.h>
#include <sys/vfs.h>

static bool is_local(const struct statfs *fs) {
    switch ((uint32_t)fs->f_type) {
    case 0x0000EF53: /* ext2, ext3, ext4 */
    case 0x58465342: /* XFS */
    case 0x9123683E: /* btrfs */
    case 0x2FC12FC1: /* ZFS */
    case 0xF2F52010: /* F2FS */
    case 0xCA451A4E: /* bcachefs */
    case 0x3153464A: /* JFS */
    case 0x24051905: /* UBIFS */
    case 0x00004D44: /* FAT */
    case 0x2011BAB0: /* exFAT */
    case 0x7366746E: /* NTFS3 */
    case 0x0000F15F: /* eCryptfs */
    case 0x794C7630: /* overlayfs */
    case 0x01021994: /* tmpfs */
    case 0x858458F6: /* ramfs */
        return true;
    default: return false;
    }
}

bool platform_kernel_id(char out[PLATFORM_KERNEL_ID_MAX]) {
    FILE *f = fopen("/proc/sys/kernel/random/boot_id", "re");
    if (f) {
        bool found = fgets(out, PLATFORM_KERNEL_ID_MAX, f);
        fclose(f);
        return found;
    }
    /* gVisor may have no boot id. Each sandbox creates its /proc when it starts. */
    struct stat st;
    if (stat("/proc/sys", &st) < 0 || !st.st_ctim.tv_nsec) return false;
    snprintf(out, PLATFORM_KERNEL_ID_MAX, "%lld.%ld", (long long)st.st_ctim.tv_sec,
             st.st_ctim.tv_nsec);
    return true;
}

int64_t platform_flock_holder(int fd) {
    struct stat st;
    char line[256], file_id[64];
    long long pid = 0;
    FILE *f = fopen("/proc/locks", "re");
    if (!f) return 0;
    if (fstat(fd, &st) == 0) {
        snprintf(file_id, sizeof file_id, " %02x:%02x:%llu ", (unsigned)major(st.st_dev),
                 (unsigned)minor(st.st_dev), (unsigned long long)st.st_ino);
        while (!pid && fgets(line, sizeof line, f))
            if (strstr(line, file_id) && sscanf(line, "%*s FLOCK %*s %*s %lld", &pid) != 1) pid = 0;
    }
    fclose(f);
    return pid > 0 ? pid : 0;
}

int platform_uncached_flag(void) { return O_DIRECT; }

#else
#include <sys/mount.h>
#include <sys/sysctl.h>

/* A FUSE mount can declare itself local, and so can a virtual machine's shared folder. */
static bool is_local(const struct statfs *fs) {
    static const char *const types[] = {"apfs", "hfs", "msdos", "exfat", "tmpfs", "zfs"};
    for (size_t i = 0; i < sizeof types / sizeof *types; i++)
        if (!strcmp(fs->f_fstypename, types[i])) return fs->f_flags & MNT_LOCAL;
    return false;
}

bool platform_kernel_id(char out[PLATFORM_KERNEL_ID_MAX]) {
    size_t size = PLATFORM_KERNEL_ID_MAX;
    return sysctlbyname("kern.bootsessionuuid", out, &size, NULL, 0) == 0 && size > 1;
}

int64_t platform_flock_holder(int fd) { return 0; }

int platform_uncached_flag(void) { return 0; }
#endif

bool platform_locks_are_trusted(int fd) {
    struct statfs fs;
    while (fstatfs(fd, &fs) < 0)
        if (errno != EINTR) return false;
    return is_local(&fs);
}
