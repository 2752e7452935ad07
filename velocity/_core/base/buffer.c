/* buffer.c: arrays that grow, as base.h declares them: of bytes, and of any items.
 *
 * Large arrays are kept when they are freed, for the next buffer that needs one. malloc gives such
 * memory back to the system each time, which then clears every page anew: for a document of 300 KB
 * that takes ten times as long as copying it.
 */
#include "base/base.h"

#include <sys/mman.h>

#define PAGE_MAX ((uintptr_t)64 << 10)
#define KEPT_COUNT 8
#define KEPT_BYTES_MAX ((size_t)32 << 20)  /* of all together */

typedef struct { uint8_t *data; size_t capacity; bool old; } array;

/* Who finds the lock taken does without: a fork may have left it so. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static array kept[KEPT_COUNT];
static size_t kept_count, kept_bytes;
static bool keeping;

void buffers_enable_pool(void) {
#ifndef __SANITIZE_ADDRESS__  /* which is to see who uses freed memory */
    keeping = true;
#endif
}

/* malloc may keep the pages of an array, for the thread that had it. */
static void array_release(array x) {
    uintptr_t from = ((uintptr_t)x.data + PAGE_MAX - 1) & ~(PAGE_MAX - 1);
    uintptr_t to = ((uintptr_t)x.data + x.capacity) & ~(PAGE_MAX - 1);
    if (from < to) (void)madvise((void *)from, to - from, MADV_DONTNEED);
    free(x.data);
}

static array kept_remove(size_t at) {
    array x = kept[at];
    kept[at] = kept[--kept_count];
    kept_bytes -= x.capacity;
    return x;
}

/* The smallest that has `capacity` bytes, and not many more; data NULL: none. */
static array array_take(size_t capacity) {
    size_t best = KEPT_COUNT;
    array x = {0};
    if (capacity < BUFFER_LARGE || pthread_mutex_trylock(&lock)) return x;
    for (size_t i = 0; i < kept_count; i++)
        if (kept[i].capacity >= capacity && kept[i].capacity / 4 <= capacity &&
            (best == KEPT_COUNT || kept[i].capacity < kept[best].capacity))
            best = i;
    if (best < KEPT_COUNT) x = kept_remove(best);
    pthread_mutex_unlock(&lock);
    return x;
}

void buffer_free_array(uint8_t *data, size_t capacity) {
    bool keep = keeping && capacity >= BUFFER_LARGE && capacity <= KEPT_BYTES_MAX;
    if (!keep || pthread_mutex_trylock(&lock)) {
        free(data);
        return;
    }
    array out[KEPT_COUNT];
    size_t count = 0;
    while (kept_count == KEPT_COUNT || kept_bytes + capacity > KEPT_BYTES_MAX)
        out[count++] = kept_remove(0);
    kept[kept_count++] = (array){data, capacity, false};
    kept_bytes += capacity;
    pthread_mutex_unlock(&lock);
    while (count) array_release(out[--count]);
}

void buffers_trim(void) {
    array out[KEPT_COUNT];
    size_t count = 0;
    if (pthread_mutex_trylock(&lock)) return;
    for (size_t i = kept_count; i-- > 0;) {
        if (kept[i].old) out[count++] = kept_remove(i);
        else kept[i].old = true;
    }
    pthread_mutex_unlock(&lock);
    while (count) array_release(out[--count]);
}

vel_status buffer_grow(vel_buffer *b, size_t more) {
    if (more > SIZE_MAX / 2 - b->size) return VEL_E_NOMEM;
    size_t capacity = b->capacity ? b->capacity : 256;
    while (capacity < b->size + more) capacity *= 2;
    array x = array_take(capacity);
    if (x.data) {
        if (b->size) memcpy(x.data, b->data, b->size);
        size_t size = b->size;
        buffer_free(b);
        *b = (vel_buffer){.data = x.data, .size = size, .capacity = x.capacity};
        return VEL_OK;
    }
    uint8_t *data = realloc(b->borrowed ? NULL : b->data, capacity);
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

void *array_grow(void *array, size_t needed, size_t *capacity, size_t least, size_t size) {
    size_t wanted = *capacity ? *capacity : least;
    while (wanted < needed) wanted *= 2;
    void *grown = wanted <= SIZE_MAX / 2 / size ? realloc(array, wanted * size) : NULL;
    if (grown) *capacity = wanted;
    return grown;
}
