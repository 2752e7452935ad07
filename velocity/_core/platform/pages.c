/* pages.c: see pages.h. */
#define _GNU_SOURCE
#include "platform/pages.h"

#include <sys/mman.h>
#include <unistd.h>

#ifdef __GLIBC__
#include <malloc.h>
#endif

size_t platform_page_ceil(size_t bytes) {
    size_t page = (size_t)getpagesize();
    return (bytes + page - 1) & ~(page - 1);
}

void platform_trim_heap(void) {
#ifdef __GLIBC__
    malloc_trim(0);
#endif
}

void platform_trim_heap_on_free(void) {
#ifdef __GLIBC__
    mallopt(M_TRIM_THRESHOLD, 128 << 10);  /* the initial value, which glibc then stops raising */
#endif
}

#ifdef __linux__

#include <fcntl.h>
#include <sys/syscall.h>

/* From linux/memfd.h and linux/fcntl.h, which may be old or not installed. */
#define CLOSE_ON_EXEC 1u
#define ALLOW_SEALING 2u
#define ADD_SEALS 1033
#define SEALS (1 | 2 | 4)  /* forbid further seals, shrinking and growing */
#define POPULATE_WRITE 23  /* likewise from linux/mman.h; kernels before 5.14 reject it */

void platform_advise_huge(void *at, size_t size, bool huge) {
    (void)madvise(at, size, huge ? MADV_HUGEPAGE : MADV_NOHUGEPAGE);
}

void platform_prefault(void *at, size_t size) { (void)madvise(at, size, POPULATE_WRITE); }

bool platform_discard(void *at, size_t size) { return !madvise(at, size, MADV_DONTNEED); }

void *platform_remap(void *at, size_t old_size, size_t size) {
    void *grown = mremap(at, old_size, size, MREMAP_MAYMOVE);
    return grown == MAP_FAILED ? NULL : grown;
}

int platform_exclude_from_fork(void *at, size_t size) { return madvise(at, size, MADV_DONTFORK); }

int platform_open_sealed(size_t size) {
    int fd = (int)syscall(SYS_memfd_create, "velocity", CLOSE_ON_EXEC | ALLOW_SEALING);
    if (fd < 0 || (!ftruncate(fd, (off_t)size) && !fcntl(fd, ADD_SEALS, SEALS))) return fd;
    close(fd);
    return -1;
}

#else

#include <mach/vm_inherit.h>

void platform_advise_huge(void *at, size_t size, bool huge) {}

void platform_prefault(void *at, size_t size) {}

/* MADV_DONTNEED frees nothing here, and MADV_FREE_REUSABLE needs a second call before the pages are
 * used again. A new mapping replaces the old pages in one step. */
bool platform_discard(void *at, size_t size) {
    int how = MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED;
    return mmap(at, size, PROT_READ | PROT_WRITE, how, -1, 0) != MAP_FAILED;
}

void *platform_remap(void *at, size_t old_size, size_t size) { return NULL; }

int platform_exclude_from_fork(void *at, size_t size) {
    return minherit(at, size, VM_INHERIT_NONE);
}

int platform_open_sealed(size_t size) { return -1; }

#endif
