/* base.h: statuses, errors, atomics, locks and little-endian access. Every core file uses it.
 *
 * The core is plain C23 with no Python in it, except the files named py*. Functions are noun_verb
 * on their struct, return a vel_status, and pass results through out-pointers. A negative status is
 * an error and fills a vel_error when the function takes one; a positive one is a normal outcome.
 *
 * Thread-safe: the functions only touch their arguments. The caller synchronizes access to them.
 */
#ifndef VEL_BASE_H
#define VEL_BASE_H

#include <errno.h>
#include <pthread.h>
#include <stdckdint.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#if defined(__BYTE_ORDER__) && __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
#error "VelocityDB's formats are little-endian and read in place; this machine is big-endian"
#endif

/* The compiler warns about an ignored status. To ignore one on purpose, cast it to void and state
 * the reason. */
typedef enum [[nodiscard]] {
    VEL_OK = 0,
    VEL_NOT_FOUND = 1,        /* the key does not exist */
    VEL_MISMATCH = 2,         /* a precondition of the batch is unmet; nothing was changed */
    VEL_BUSY = 3,             /* the call needs a lock or the disk: retry with MODE_BLOCKING */
    VEL_END = 4,              /* nothing left to read */
    VEL_LOG_FULL = 5,         /* the log has no space ready for a frame: see log_wait_space */
    VEL_E_NOMEM = -1,         /* out of memory */
    VEL_E_MEMORY_LIMIT = -2,  /* max_memory is reached */
    VEL_E_IO = -3,            /* a system call failed: see sys_errno */
    VEL_E_CORRUPT = -4,       /* corruption: see path and offset */
    VEL_E_CLOSED = -5,
    VEL_E_LOCKED = -6,        /* another process, or the parent of this fork, owns the directory */
    VEL_E_INVALID = -7,       /* an invalid value */
    VEL_E_TOO_LARGE = -8,
    VEL_E_PYTHON = -9,        /* a Python exception is set */
    VEL_E_FAILED = -10,       /* failed state after an I/O error: read-only until reopened */
    VEL_E_FULL = -11,         /* out of disk space or descriptors; nothing changed, retry later */
    VEL_E_UNIQUE = -12,       /* another document has the key: see conflict */
    VEL_E_UNINDEXABLE = -13,        /* a document is unindexable, or the index itself is invalid */
    VEL_E_SCHEMA = -14,       /* a document does not conform to its collection's schema */
    VEL_E_READ_ONLY = -15,    /* a write to a database that was opened read-only */
    VEL_E_STOPPED = -16,      /* the call is cancelled or exceeds one of its limits (limits.h) */
    VEL_E_REVOKED = -17       /* the snapshot was revoked: `what` is the cause */
} vel_status;

/* Whether a call may wait for a lock or the disk. One that may not returns VEL_BUSY instead. */
typedef enum {
    MODE_BLOCKING,  /* it may; without the GIL */
    MODE_ATTACHED,  /* it may not, because the thread holds the GIL */
    MODE_NONBLOCK   /* it may not; without the GIL */
} call_mode;

#define VEL_PATH_MAX 1024
#define VEL_WHAT_MAX 320

/* Where and why something failed. The caller owns it. It is plain data, except `conflict`. */
typedef struct {
    vel_status status;
    int sys_errno;            /* 0 unless a system call failed */
    uint64_t offset;          /* byte offset in path, for VEL_E_CORRUPT */
    char path[VEL_PATH_MAX];  /* "" if no file is involved; for VEL_E_SCHEMA see schema_fit */
    char what[VEL_WHAT_MAX];  /* the message, without a final full stop */
    struct index_conflict *conflict;  /* only with VEL_E_UNIQUE; free with index_conflict_free */
} vel_error;

/* Fill *error (may be NULL) and return status. path may be NULL. */
vel_status vel_fail(vel_error *error, vel_status status, int sys_errno, const char *path,
                    uint64_t offset, const char *format, ...) __attribute__((format(printf, 6, 7)));

/* Initialize *error. Its message is "out of memory" until a failure sets another. */
void error_begin(vel_error *error);

/* Assertions, compiled only into debug builds (VELOCITY_DEBUG). A failure aborts the process. */
#ifdef VEL_DEBUG
void vel_assert_failed(const char *what, const char *file, int line) __attribute__((noreturn));
#define vel_assert(x) ((x) ? (void)0 : vel_assert_failed(#x, __FILE__, __LINE__))
/* Whether the calling thread holds a mutex. Requires: it was initialized by mutex_begin. */
bool mutex_is_held(const pthread_mutex_t *m);
/* A thread can declare that it never blocks. Any file operation then aborts the process, and so
 * does any attempt to lock, contended or not, except with a trylock or leaf_lock. */
extern __thread bool thread_is_nonblocking;
#define thread_set_nonblocking(on) (thread_is_nonblocking = (on))
#define pthread_mutex_lock(m) (assert_may_block(), pthread_mutex_lock(m))
#define pthread_rwlock_rdlock(l) (assert_may_block(), pthread_rwlock_rdlock(l))
#define pthread_rwlock_wrlock(l) (assert_may_block(), pthread_rwlock_wrlock(l))
#else
#define vel_assert(x) ((void)0)
#define thread_set_nonblocking(on) ((void)0)
#endif
#define assert_may_block() vel_assert(!thread_is_nonblocking)

/* Lock a mutex whose holders work briefly in memory, and wait for nothing but other such locks. */
#define leaf_lock(m) (pthread_mutex_lock)(m)

/* Initialize a mutex. In debug builds it is an error-checking mutex, which records its owner. */
void mutex_begin(pthread_mutex_t *m);

#define vel_likely(x) __builtin_expect(!!(x), 1)
#define vel_unlikely(x) __builtin_expect(!!(x), 0)
#define VEL_INLINE static inline __attribute__((always_inline))
/* Keep one copy of a large function. Compilers otherwise clone it for constant arguments, which
 * uses up the inlining budget that the hot calls need. */
#ifdef __clang__
#define VEL_ONE_COPY __attribute__((noinline))
#else
#define VEL_ONE_COPY __attribute__((noinline, noclone))
#endif

/* Lock a mutex. With `nonblock`, returns VEL_BUSY if it is held. */
VEL_INLINE vel_status mutex_acquire(pthread_mutex_t *m, bool nonblock) {
    if (nonblock) return pthread_mutex_trylock(m) ? VEL_BUSY : VEL_OK;
    pthread_mutex_lock(m);
    return VEL_OK;
}

VEL_INLINE uint64_t vel_align8(uint64_t n) { return (n + 7) & ~(uint64_t)7; }

/* Whether all bytes in [p, end) are 0. */
VEL_INLINE bool all_zero(const uint8_t *p, const uint8_t *end) {
    while (p < end)
        if (*p++) return false;
    return true;
}

/* Three-way lexicographic comparison. A prefix sorts before any longer string. */
VEL_INLINE int bytes_order(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size) {
    size_t size = a_size < b_size ? a_size : b_size;
    int order = size ? memcmp(a, b, size) : 0;
    return order ? order : (a_size > b_size) - (a_size < b_size);
}

/* Little-endian, unaligned access. */
#define VEL_DEFINE_ACCESS(name, type)                                                              \
    VEL_INLINE type load_##name(const void *p) { type v; memcpy(&v, p, sizeof v); return v; }      \
    VEL_INLINE void store_##name(void *p, type v) { memcpy(p, &v, sizeof v); }
VEL_DEFINE_ACCESS(u16, uint16_t)
VEL_DEFINE_ACCESS(u32, uint32_t)
VEL_DEFINE_ACCESS(u64, uint64_t)
VEL_DEFINE_ACCESS(i16, int16_t)
VEL_DEFINE_ACCESS(i32, int32_t)
VEL_DEFINE_ACCESS(i64, int64_t)
VEL_DEFINE_ACCESS(f64, double)

/* Ids and short strings are copied and compared often. bytes_copy avoids the library call for up to
 * 32 bytes, bytes_equal for 8 to 16 bytes. */
VEL_INLINE void bytes_copy(void *to, const void *from, size_t size) {
    typedef struct { uint64_t low, high; } pair;
    uint8_t *t = to;
    const uint8_t *f = from;
    if (vel_unlikely(size > 2 * sizeof(pair))) {
        memcpy(t, f, size);
    } else if (size >= sizeof(pair)) {
        pair first, last;
        memcpy(&first, f, sizeof first);
        memcpy(&last, f + size - sizeof last, sizeof last);
        memcpy(t, &first, sizeof first);
        memcpy(t + size - sizeof last, &last, sizeof last);
    } else if (size >= 8) {
        uint64_t first = load_u64(f), last = load_u64(f + size - 8);
        store_u64(t, first);
        store_u64(t + size - 8, last);
    } else if (size >= 4) {
        uint32_t first = load_u32(f), last = load_u32(f + size - 4);
        store_u32(t, first);
        store_u32(t + size - 4, last);
    } else if (size) {
        uint8_t middle = f[size / 2], last = f[size - 1];
        t[0] = f[0];
        t[size / 2] = middle;
        t[size - 1] = last;
    }
}
VEL_INLINE bool bytes_equal(const void *a, const void *b, size_t size) {
    const uint8_t *p = a, *q = b;
    if (vel_unlikely(size - 8 > 8)) return memcmp(p, q, size) == 0;
    return ((load_u64(p) ^ load_u64(q)) | (load_u64(p + size - 8) ^ load_u64(q + size - 8))) == 0;
}

/* Atomic operations, named by their memory ordering. */
#define atomic_get_relaxed(p) __atomic_load_n((p), __ATOMIC_RELAXED)
#define atomic_get_acquire(p) __atomic_load_n((p), __ATOMIC_ACQUIRE)
#define atomic_get_seq(p) __atomic_load_n((p), __ATOMIC_SEQ_CST)
#define atomic_set_relaxed(p, v) __atomic_store_n((p), (v), __ATOMIC_RELAXED)
#define atomic_set_release(p, v) __atomic_store_n((p), (v), __ATOMIC_RELEASE)
#define atomic_set_seq(p, v) __atomic_store_n((p), (v), __ATOMIC_SEQ_CST)
#define atomic_exchange_acq_rel(p, v) __atomic_exchange_n((p), (v), __ATOMIC_ACQ_REL)
/* Compare and swap, sequentially consistent. On failure, *expected gets the current value. */
#define atomic_swap(p, expected, v) \
    __atomic_compare_exchange_n((p), (expected), (v), false, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST)
#define atomic_add_relaxed(p, v) __atomic_fetch_add((p), (v), __ATOMIC_RELAXED)

/* A growable byte array. A zeroed buffer is empty. Not thread-safe. */
typedef struct {
    uint8_t *data;    /* malloc'ed, or `borrowed`, or NULL with capacity 0 */
    size_t size;      /* bytes used */
    size_t capacity;  /* bytes allocated */
    uint8_t *borrowed;  /* the caller's array, while it is large enough; else NULL */
} vel_buffer;

/* Initialize an empty buffer backed by the caller's array, so small contents need no malloc. */
VEL_INLINE void buffer_borrow(vel_buffer *b, uint8_t *array, size_t capacity) {
    *b = (vel_buffer){.data = array, .capacity = capacity, .borrowed = array};
}

/* Grow the capacity to at least size + `more`. Returns VEL_OK, or VEL_E_NOMEM with the buffer
 * intact. Not inlined, to avoid register pressure in its callers. */
vel_status buffer_grow(vel_buffer *b, size_t more) __attribute__((cold, noinline));
VEL_INLINE vel_status buffer_reserve(vel_buffer *b, size_t more) {
    return vel_likely(b->capacity - b->size >= more) ? VEL_OK : buffer_grow(b, more);
}
/* VEL_OK or VEL_E_NOMEM. */
VEL_INLINE vel_status buffer_append(vel_buffer *b, const void *data, size_t size) {
    vel_status status = buffer_reserve(b, size);
    if (status || !size) return status;
    memcpy(b->data + b->size, data, size);
    b->size += size;
    return VEL_OK;
}
/* Initialize a buffer with a copy of `data` and no spare capacity. VEL_OK or VEL_E_NOMEM. */
vel_status buffer_copy(vel_buffer *b, const void *data, size_t size);
#define BUFFER_LARGE ((size_t)64 << 10)
/* Free a buffer's array. An array of BUFFER_LARGE bytes or more may be pooled for reuse. */
void buffer_free_array(uint8_t *data, size_t capacity);
VEL_INLINE void buffer_free(vel_buffer *b) {
    if (b->data != b->borrowed) buffer_free_array(b->data, b->capacity);
    *b = (vel_buffer){0};
}
/* Free the spare capacity of a buffer that is not borrowed, if possible. */
void buffer_shrink(vel_buffer *b);
/* Return a range of a buffer to the system, unless the pool could reuse its pages. The range's
 * contents are undefined afterwards. */
void buffer_discard(vel_buffer *b, size_t from, size_t to);
/* Enable the pooling of large arrays. */
void buffers_enable_pool(void);
/* Free the pooled arrays that have not been used since the last call. */
void buffers_trim(void);

/* The core's only caller of realloc. Resize a malloc'ed array, or NULL, to `count` items of `size`
 * bytes, of which the first `used` must be kept. `count` may be 0. Returns NULL only if out of
 * memory, and then leaves the array intact. If the container has no memory for the two copies that
 * realloc may hold, the array is moved piece by piece. */
[[nodiscard]] void *array_realloc(void *array, size_t used, size_t count, size_t size);
/* array_realloc of the lvalue `array`. VEL_OK, or VEL_E_NOMEM with nothing changed. */
#define array_resize(array, used, count) __extension__ ({                                          \
        void *resized_ = array_realloc((array), (used), (count), sizeof *(array));                 \
        if (resized_) (array) = resized_;                                                          \
        (vel_status)(resized_ ? VEL_OK : VEL_E_NOMEM);                                             \
    })
/* Double an array until it can hold `needed` items of `size` bytes. *capacity is in items; if it is
 * 0, growth starts at `least`. Returns as array_realloc does, and NULL beyond `most` items. */
void *array_grow(void *array, size_t needed, size_t *capacity, size_t least, size_t most,
                 size_t size) __attribute__((cold, noinline));
/* Reserve capacity for `more` items after the first `count`. `array` and `capacity` (of any
 * unsigned type) are lvalues, updated on growth. VEL_OK, or VEL_E_NOMEM with nothing changed. */
#define array_reserve(array, count, capacity, more, least) __extension__ ({                        \
        vel_status reserved_ = VEL_OK;                                                             \
        if (vel_unlikely((capacity) - (count) < (more))) {                                         \
            size_t has_ = (capacity);                                                              \
            void *grown_ = array_grow((array), (size_t)(count) + (more), &has_, (least),           \
                                      (__typeof__(capacity))-1, sizeof *(array));                  \
            if (grown_) (array) = grown_;                                                          \
            else reserved_ = VEL_E_NOMEM;                                                          \
            (capacity) = (__typeof__(capacity))has_;                                               \
        }                                                                                          \
        reserved_;                                                                                 \
    })

/* Wall-clock time in nanoseconds since 1970. Use clock_monotonic_ns for intervals. */
int64_t clock_wall_ns(void);
/* For tests: offset the wall clock from the system clock by `ns`. */
void clock_wall_shift(int64_t ns);
/* Fix this thread's wall clock at the time `ns`; 0 restores the real clock. */
void clock_set_fixed(int64_t ns);
bool clock_is_fixed(void);
int64_t clock_monotonic_ns(void);
/* A monotonic clock that also advances while the machine is suspended. */
int64_t clock_steady_ns(void);
/* CPU time of this thread. */
int64_t clock_thread_ns(void);

/* Initialize a condition variable whose timeouts use the monotonic clock. */
void cond_init(pthread_cond_t *cond);
/* Wait for at most `ns`. Returns true on timeout. Requires: `lock` is held. */
bool cond_wait_ns(pthread_cond_t *cond, pthread_mutex_t *lock, int64_t ns);

#endif
