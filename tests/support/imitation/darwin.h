/* darwin.h: lets the core's branches for macOS compile on Linux. It is included before each file,
 * and darwin.c implements it. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/stat.h>

#undef __linux__

#define F_PREALLOCATE 42
#define F_GETPATH 50
#define F_FULLFSYNC 51
#define F_PEOFPOSMODE 3
#define F_ALLOCATEALL 4
#define MNT_LOCAL 0x1000
#define SOL_LOCAL 0
#define LOCAL_PEERPID 2
#define TCP_KEEPALIVE TCP_KEEPIDLE
#define TCP_RXT_CONNDROPTIME 0x80
#define VM_INHERIT_NONE MADV_DONTFORK

#define fstatfs darwin_fstatfs
#define minherit madvise
#define st_mtimespec st_mtim
#define pthread_setname_np(name) pthread_setname_np(pthread_self(), name)

typedef struct {
    unsigned fst_flags;
    int fst_posmode;
    off_t fst_offset, fst_length, fst_bytesalloc;
} fstore_t;

struct statfs {
    uint32_t f_bsize, f_flags;
    uint64_t f_blocks, f_bavail;
    char f_fstypename[16];
};

int fstatfs(int fd, struct statfs *out);
int sysctlbyname(const char *name, void *out, size_t *size, void *value, size_t value_size);
int pthread_cond_timedwait_relative_np(pthread_cond_t *cond, pthread_mutex_t *lock,
                                       const struct timespec *span);
