/* buffer.c: growable arrays of bytes and of arbitrary items. See base.h.
 *
 * Large arrays are pooled when they are freed. malloc would return them to the operating system,
 * which zeroes every page again on the next use: for a document of 300 KB that takes ten times as
 * long as copying it.
 */
#include "base/base.h"

#include <sys/mman.h>

#include "base/pressure.h"

#define PAGE_MAX ((uintptr_t)64 << 10)
#define MOVE_STEP ((size_t)1 << 20)  /* bytes */
#define POOL_COUNT 8
#define POOL_BYTES_MAX ((size_t)32 << 20)  /* total size of the pool */

typedef struct { uint8_t *data; size_t capacity; bool unused; } array;

/* Only ever try-locked, because a fork may have left it locked. On failure the pool is bypassed. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static array pool[POOL_COUNT];
static size_t pool_count, pool_bytes;
static bool pool_enabled;  /* atomic */

void buffers_enable_pool(void) {
#ifndef __SANITIZE_ADDRESS__  /* pooling would hide use-after-free errors from ASan */
    atomic_set_relaxed(&pool_enabled, true);
#endif
}

static void release_pages(uint8_t *data, size_t size) {
    uintptr_t from = ((uintptr_t)data + PAGE_MAX - 1) & ~(PAGE_MAX - 1);
    uintptr_t to = ((uintptr_t)data + size) & ~(PAGE_MAX - 1);
    if (from < to) (void)madvise((void *)from, to - from, MADV_DONTNEED);
}

/* Release the pages explicitly: malloc may keep them in the arena of the allocating thread. */
static void array_release(array x) {
    release_pages(x.data, x.capacity);
    free(x.data);
}

/* Whether the container has the memory for a second copy of these bytes. */
static bool may_copy(size_t used) {
    return used < PRESSURE_MIN || !pressure_is_on() || pressure_admits(0, used);
}

/* A thread that is done with a large array has made the allocation that it announced. */
static void end_allocation(size_t size) {
    if (size >= PRESSURE_MIN) pressure_release(PRESSURE_STEP);
}

void *array_realloc(void *old, size_t used, size_t count, size_t size) {
    if (count > SIZE_MAX / 2 / size) return NULL;
    size_t bytes = count ? count * size : 1;  /* realloc to 0 bytes is undefined, and may free */
    used = used < count ? used * size : 0;    /* shrinking makes no copy */
    if (may_copy(used)) {
        void *resized = realloc(old, bytes);
        end_allocation(used);
        return resized;
    }
    uint8_t *from = old, *to = malloc(bytes);
    if (!to) return NULL;
    for (size_t at = 0, step; at < used; at += step) {
        step = used - at < MOVE_STEP ? used - at : MOVE_STEP;
        memcpy(to + at, from + at, step);
        release_pages(from + at, step);
    }
    free(old);
    return to;
}

static array pool_remove(size_t at) {
    array x = pool[at];
    pool[at] = pool[--pool_count];
    pool_bytes -= x.capacity;
    return x;
}

/* Take the smallest pooled array of `capacity` to about 4 * `capacity` bytes; data NULL: none. */
static array array_take(size_t capacity) {
    size_t best = POOL_COUNT;
    array x = {0};
    if (capacity < BUFFER_LARGE || pthread_mutex_trylock(&lock)) return x;
    for (size_t i = 0; i < pool_count; i++)
        if (pool[i].capacity >= capacity && pool[i].capacity / 4 <= capacity &&
            (best == POOL_COUNT || pool[i].capacity < pool[best].capacity))
            best = i;
    if (best < POOL_COUNT) x = pool_remove(best);
    pthread_mutex_unlock(&lock);
    return x;
}

void buffer_free_array(uint8_t *data, size_t capacity) {
    end_allocation(capacity);
    bool keep =
        capacity >= BUFFER_LARGE && capacity <= POOL_BYTES_MAX && atomic_get_relaxed(&pool_enabled);
    if (!keep || pthread_mutex_trylock(&lock)) {
        free(data);
        return;
    }
    array out[POOL_COUNT];
    size_t count = 0;
    while (pool_count == POOL_COUNT || pool_bytes + capacity > POOL_BYTES_MAX)
        out[count++] = pool_remove(0);
    pool[pool_count++] = (array){data, capacity, false};
    pool_bytes += capacity;
    pthread_mutex_unlock(&lock);
    while (count) array_release(out[--count]);
}

void buffer_discard(vel_buffer *b, size_t from, size_t to) {
    if (b->capacity > POOL_BYTES_MAX) release_pages(b->data + from, to - from);
}

void buffers_trim(void) {
    array out[POOL_COUNT];
    size_t count = 0;
    if (pthread_mutex_trylock(&lock)) return;
    for (size_t i = pool_count; i-- > 0;) {
        if (pool[i].unused) out[count++] = pool_remove(i);
        else pool[i].unused = true;
    }
    pthread_mutex_unlock(&lock);
    while (count) array_release(out[--count]);
}

vel_status buffer_grow(vel_buffer *b, size_t more) {
    if (more > SIZE_MAX / 2 - b->size) return VEL_E_NOMEM;
    size_t capacity = b->capacity ? b->capacity : 256;
    while (capacity < b->size + more) capacity *= 2;
    array x = may_copy(b->size) ? array_take(capacity) : (array){0};
    if (x.data) {
        if (b->size) memcpy(x.data, b->data, b->size);
        size_t size = b->size;
        buffer_free(b);
        *b = (vel_buffer){.data = x.data, .size = size, .capacity = x.capacity};
        return VEL_OK;
    }
    uint8_t *data =
        b->borrowed ? malloc(capacity) : array_realloc(b->data, b->capacity, capacity, 1);
    if (!data) return VEL_E_NOMEM;
    if (b->borrowed) memcpy(data, b->borrowed, b->size);
    b->borrowed = NULL;
    b->data = data;
    b->capacity = capacity;
    return VEL_OK;
}

vel_status buffer_copy(vel_buffer *b, const void *data, size_t size) {
    *b = (vel_buffer){0};
    if (!size) return VEL_OK;
    if (!(b->data = malloc(size))) return VEL_E_NOMEM;
    memcpy(b->data, data, size);
    b->size = b->capacity = size;
    return VEL_OK;
}

void buffer_shrink(vel_buffer *b) {
    if (!array_resize(b->data, b->size, b->size)) b->capacity = b->size;
}

void *array_grow(void *array, size_t needed, size_t *capacity, size_t least, size_t most,
                 size_t size) {
    size_t count = *capacity ? *capacity : least;
    while (count < needed && count <= most / 2) count *= 2;
    void *grown = count < needed ? NULL : array_realloc(array, *capacity, count, size);
    if (grown) *capacity = count;
    return grown;
}
