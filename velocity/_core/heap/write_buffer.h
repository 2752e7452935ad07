/* write_buffer.h: gathers which keys came into trees and which went, until that is written to disk.
 *
 * Each tree that takes part has a number, its key space. An entry is the change of one key there.
 * Entries lie in the order of the changes, so that opposite ones may follow one another.
 *
 * Threads: the owner's commit lock guards a journal.
 */
#ifndef VEL_WRITE_BUFFER_H
#define VEL_WRITE_BUFFER_H

#include "base/base.h"

#define WRITE_BUFFER_HEAD 9u  /* bytes of an entry in front of the key */
#define KEYSPACE_ID_SIZE 4u
#define WRITE_BUFFER_PREFETCH 256u  /* bytes that are fetched ahead of the entries */
#define WRITE_BUFFER_SLACK 16u  /* bytes that may be read behind an entry */

typedef struct write_buffer_chunk {
    struct write_buffer_chunk *next;
    uint32_t used, capacity;
    uint8_t bytes[];
} write_buffer_chunk;

/* Zeroed: empty. */
typedef struct {
    write_buffer_chunk *first, *last;
    uint64_t count, bytes;    /* of entries; read relaxed */
    bool lost;                /* there was no memory for one: what is written would be wrong */
} vel_write_buffer;

void write_buffer_free(vel_write_buffer *j);
/* Room for an entry in the last piece; false: no memory. */
bool write_buffer_grow(vel_write_buffer *j, uint32_t size);

/* An entry is a byte, whether the key came, and then a string as radix_sort_strings takes them: its
 * size, the key space (big-endian) and the key. Returns the place for the key; NULL: no memory. */
VEL_INLINE uint8_t *write_buffer_begin(vel_write_buffer *j, uint32_t keyspace, uint32_t size,
                                       bool inserted) {
    uint32_t all = WRITE_BUFFER_HEAD + size;
    if (vel_unlikely(!j->last || j->last->capacity - j->last->used < all) &&
        !write_buffer_grow(j, all))
        return NULL;
    uint8_t *to = j->last->bytes + j->last->used;
    j->last->used += all;
    atomic_set_relaxed(&j->count, j->count + 1);
    atomic_set_relaxed(&j->bytes, j->bytes + all);
    /* Unlocking the commit lock waits for these stores. The keeper used their cache lines last. */
    __builtin_prefetch(to + WRITE_BUFFER_PREFETCH, 1);
    to[0] = inserted;
    store_u32(to + 1, KEYSPACE_ID_SIZE + size);
    store_u32(to + 5, __builtin_bswap32(keyspace));
    return to + WRITE_BUFFER_HEAD;
}
VEL_INLINE void write_buffer_add(vel_write_buffer *j, uint32_t keyspace, const uint8_t *key,
                                 uint32_t size, bool inserted) {
    uint8_t *to = write_buffer_begin(j, keyspace, size, inserted);
    if (to) bytes_copy(to, key, size);
}

#endif
