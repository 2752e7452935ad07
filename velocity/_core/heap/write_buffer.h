/* write_buffer.h: buffers key insertions and deletions until they are flushed to a sorted run.
 *
 * Each participating tree is identified by a number, its keyspace. An entry records the change of
 * one key in a keyspace. Entries are in chronological order, so a later one may cancel an earlier
 * one.
 *
 * Threads: a write buffer is guarded by the owner's commit lock.
 */
#ifndef VEL_WRITE_BUFFER_H
#define VEL_WRITE_BUFFER_H

#include "base/base.h"

#define WRITE_BUFFER_HEAD 9u  /* bytes of an entry before the key */
#define KEYSPACE_ID_SIZE 4u
#define WRITE_BUFFER_PREFETCH 256u  /* prefetch distance in bytes */
#define WRITE_BUFFER_SLACK 16u  /* bytes that may be read past an entry */

typedef struct write_buffer_chunk {
    struct write_buffer_chunk *next;
    uint32_t used, capacity;
    uint8_t bytes[];
} write_buffer_chunk;

/* A zeroed write buffer is empty. */
typedef struct {
    write_buffer_chunk *first, *last;
    uint64_t count, bytes;    /* of entries; read relaxed */
    bool lost;                /* an allocation failed and an entry is missing: do not flush */
} vel_write_buffer;

void write_buffer_free(vel_write_buffer *b);
/* Append a chunk with capacity for an entry. Returns false if out of memory. */
bool write_buffer_grow(vel_write_buffer *b, uint32_t size);

/* Append an entry: one byte (1: inserted, 0: deleted), then a string in the format of
 * radix_sort_strings: its size, the keyspace (big-endian) and the key. Returns the address at which
 * the caller stores the key, or NULL if out of memory. */
VEL_INLINE uint8_t *write_buffer_begin(vel_write_buffer *b, uint32_t keyspace, uint32_t size,
                                       bool inserted) {
    uint32_t all = WRITE_BUFFER_HEAD + size;
    if (vel_unlikely(!b->last || b->last->capacity - b->last->used < all) &&
        !write_buffer_grow(b, all))
        return NULL;
    uint8_t *to = b->last->bytes + b->last->used;
    b->last->used += all;
    atomic_set_relaxed(&b->count, b->count + 1);
    atomic_set_relaxed(&b->bytes, b->bytes + all);
    /* Releasing the commit lock waits for these stores, and the checkpointer was the last to use
     * their cache lines. */
    __builtin_prefetch(to + WRITE_BUFFER_PREFETCH, 1);
    to[0] = inserted;
    store_u32(to + 1, KEYSPACE_ID_SIZE + size);
    store_u32(to + 5, __builtin_bswap32(keyspace));
    return to + WRITE_BUFFER_HEAD;
}
VEL_INLINE void write_buffer_add(vel_write_buffer *b, uint32_t keyspace, const uint8_t *key,
                                 uint32_t size, bool inserted) {
    uint8_t *to = write_buffer_begin(b, keyspace, size, inserted);
    if (to) bytes_copy(to, key, size);
}

#endif
