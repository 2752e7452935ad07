/* pages.c: a preloaded library that makes memory pages seem to have PAGE bytes. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <sys/auxv.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

static size_t whole(size_t size) { return (size + PAGE - 1) & ~(size_t)(PAGE - 1); }

static bool is_misaligned(size_t value) {
    if (value % PAGE) errno = EINVAL;
    return value % PAGE;
}

static int on_pages(long call, void *at, size_t size, long how) {
    return is_misaligned((size_t)at) ? -1 : (int)syscall(call, at, whole(size), how);
}

int munmap(void *at, size_t size) { return on_pages(SYS_munmap, at, size, 0); }
int madvise(void *at, size_t size, int how) { return on_pages(SYS_madvise, at, size, how); }
int msync(void *at, size_t size, int how) { return on_pages(SYS_msync, at, size, how); }
int getpagesize(void) { return PAGE; }

long sysconf(int name) {
    if (name == _SC_PAGESIZE) return PAGE;
    long value = ((long (*)(int))dlsym(RTLD_NEXT, "sysconf"))(name);
    return name == _SC_PHYS_PAGES ? value * (long)getauxval(AT_PAGESZ) / PAGE : value;
}

/* Reserve an aligned range of addresses. */
static void *reserve(size_t size) {
    long how = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
    long from = syscall(SYS_mmap, NULL, size + PAGE, (long)PROT_NONE, how, -1L, 0L);
    if (from == -1) return MAP_FAILED;
    size_t skipped = whole(from) - from;
    if (skipped) syscall(SYS_munmap, from, skipped);
    syscall(SYS_munmap, from + skipped + size, PAGE - skipped);
    return (void *)(from + skipped);
}

void *mmap(void *at, size_t size, int access, int how, int fd, off_t offset) {
    if (!(how & MAP_FIXED) && (at = reserve(whole(size))) == MAP_FAILED) return at;
    if (is_misaligned((size_t)at | offset)) return MAP_FAILED;
    return (void *)syscall(SYS_mmap, at, whole(size), (long)access, (long)how | MAP_FIXED,
                           (long)fd, offset);
}
void *mmap64(void *, size_t, int, int, int, off64_t) __attribute__((alias("mmap")));

void *mremap(void *at, size_t old_size, size_t size, int how, ...) {
    void *to = is_misaligned((size_t)at) ? MAP_FAILED : reserve(whole(size));
    if (to == MAP_FAILED) return to;
    return (void *)syscall(SYS_mremap, at, whole(old_size), whole(size), (long)how | MREMAP_FIXED, to);
}
