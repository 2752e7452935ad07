/* meter.c: a preloaded library that counts a process's allocations, file reads, network traffic
 * and Python calls. meter.py reads the counts. Requires glibc.
 *
 * The work of an engine's background threads is not counted, because it depends on timing.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <malloc.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <stdint.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>

#define PER_THREAD static __thread __attribute__((tls_model("initial-exec")))
#define ORIGINAL(name) static __typeof__(name) *original; \
    if (!original) original = dlsym(RTLD_NEXT, #name)

_Atomic int64_t meter_disk_bytes, meter_wire_bytes, meter_round_trips, meter_python_calls;
_Atomic int64_t meter_memory;     /* the largest value of `allocated` */
static _Atomic int64_t allocated; /* bytes above the lowest level since the start */
static _Atomic int server_port;
static _Atomic bool running;

/* `port` is that of the server whose clients' traffic counts. */
void meter_start(int port) {
    meter_disk_bytes = meter_wire_bytes = meter_round_trips = meter_python_calls = 0;
    meter_memory = allocated = 0;
    server_port = port;
    running = true;
}

void meter_stop(void) { running = false; }

static bool is_counted(void) {
    PER_THREAD char name[16];
    if (!running) return false;
    if (!name[0]) prctl(PR_GET_NAME, name);
    return memcmp(name, "vel-", 4);
}

/* A Py_tracefunc. */
int meter_profile(void *object, void *frame, int event, void *argument) {
    enum { CALL = 0, C_CALL = 4 };
    if (running && (event == CALL || event == C_CALL)) meter_python_calls++;
    return 0;
}

ssize_t pread64(int fd, void *to, size_t size, off64_t offset) {
    ORIGINAL(pread64);
    ssize_t got = original(fd, to, size, offset);
    if (got > 0 && is_counted()) meter_disk_bytes += got;
    return got;
}
__typeof__(pread64) pread __attribute__((alias("pread64")));

/* A round trip is a receive that follows a send, however the messages are split. */
static ssize_t transferred(int fd, ssize_t size, bool is_sent) {
    PER_THREAD bool has_sent;
    struct sockaddr_in peer;
    socklen_t length = sizeof peer;
    if (size <= 0 || !is_counted() || getpeername(fd, (struct sockaddr *)&peer, &length) ||
        peer.sin_family != AF_INET || ntohs(peer.sin_port) != server_port)
        return size;
    meter_wire_bytes += size;
    meter_round_trips += has_sent && !is_sent;
    has_sent = is_sent;
    return size;
}

ssize_t send(int fd, const void *data, size_t size, int flags) {
    ORIGINAL(send);
    return transferred(fd, original(fd, data, size, flags), true);
}

ssize_t sendmsg(int fd, const struct msghdr *message, int flags) {
    ORIGINAL(sendmsg);
    return transferred(fd, original(fd, message, flags), true);
}

ssize_t recv(int fd, void *to, size_t size, int flags) {
    ORIGINAL(recv);
    return transferred(fd, original(fd, to, size, flags), false);
}

ssize_t write(int fd, const void *data, size_t size) {
    ORIGINAL(write);
    return transferred(fd, original(fd, data, size), true);
}

ssize_t read(int fd, void *to, size_t size) {
    ORIGINAL(read);
    return transferred(fd, original(fd, to, size), false);
}

/* With _FORTIFY_SOURCE, callers that know the size of their buffer use this function instead. */
ssize_t __recv_chk(int fd, void *to, size_t size, size_t capacity, int flags) {
    return recv(fd, to, size, flags);
}

void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t), *__libc_realloc(void *, size_t);
void *__libc_memalign(size_t, size_t), __libc_free(void *);

static void allocate(int64_t bytes) {
    int64_t before = allocated, after, peak = meter_memory;
    do after = before + bytes > 0 ? before + bytes : 0;
    while (!atomic_compare_exchange_weak(&allocated, &before, after));
    while (after > peak && !atomic_compare_exchange_weak(&meter_memory, &peak, after)) {}
}

static void *added(void *block) {
    if (is_counted()) allocate(malloc_usable_size(block));
    return block;
}

static void *removed(void *block) {
    if (is_counted()) allocate(-(int64_t)malloc_usable_size(block));
    return block;
}

void *malloc(size_t size) { return added(__libc_malloc(size)); }
void *calloc(size_t count, size_t size) { return added(__libc_calloc(count, size)); }
void *realloc(void *block, size_t size) { return added(__libc_realloc(removed(block), size)); }
void *aligned_alloc(size_t align, size_t size) { return added(__libc_memalign(align, size)); }
void free(void *block) { __libc_free(removed(block)); }

int posix_memalign(void **out, size_t align, size_t size) {
    return (*out = aligned_alloc(align, size)) ? 0 : ENOMEM;
}
