/* write_buffer.h: buffers key insertions and deletions until they are flushed to a sorted run.
 *
 * Each participating tree is identified by a number, its keyspace. An entry records the change of
 * one key in a keyspace. Entries are in chronological order, so a later one may cancel an earlier
 * one.
 *
 * Threads: the owner's commit lock guards a write buffer. Entries never change once they are
 * published, so other threads can read them through a view.
 *
 * Ordering: the release store of `published` pairs with the acquire load that opens a view. It
 * covers the entries, the links to their chunks, `used`, `keyspaces` and `lost`. Those three only
 * grow and a view stops at its own size, so a relaxed load of a newer value is harmless.
 */
#ifndef VEL_WRITE_BUFFER_H
#define VEL_WRITE_BUFFER_H

#include "base/base.h"

#define WRITE_BUFFER_HEAD 9u  /* bytes of an entry before the key */
#define KEYSPACE_ID_SIZE 4u
#define WRITE_BUFFER_PREFETCH 256u  /* prefetch distance in bytes */
#define WRITE_BUFFER_SLACK 16u  /* bytes that may be read past an entry */
#define WRITE_BUFFER_CHUNK_MAX 65536u  /* bytes */

typedef struct write_buffer_chunk {
    struct write_buffer_chunk *next;
    uint32_t used, capacity;  /* views read `used` relaxed */
    uint64_t keyspaces;       /* bit k % 64 for each keyspace k of its entries; likewise */
    /* In the first chunk: */
    struct buffer_table *table;  /* owned; may be NULL (buffer_table.h) */
    uint32_t holds;           /* atomic reference count of all chunks: the buffer and its views */
    uint8_t bytes[];
} write_buffer_chunk;

/* A zeroed write buffer is empty. */
typedef struct {
    write_buffer_chunk *first, *last;
    uint64_t count, bytes;    /* of entries; read relaxed */
    uint64_t published;       /* atomic: bytes of the entries that a new view includes */
    bool lost;                /* atomic: an allocation failed, so an entry is missing */
} vel_write_buffer;

void write_buffer_free(vel_write_buffer *b);
/* Append a chunk with capacity for an entry. Returns false if out of memory. */
bool write_buffer_grow(vel_write_buffer *b, uint32_t size);

/* An entry is one byte (1: inserted, 0: deleted), then a string in the format of
 * radix_sort_strings: its size, the keyspace (big-endian) and the key. These functions count the
 * keyspace as part of the key. */
VEL_INLINE int buffer_entry_sign(const uint8_t *entry) { return *entry ? 1 : -1; }
VEL_INLINE const uint8_t *buffer_entry_key(const uint8_t *entry) { return entry + 5; }
VEL_INLINE uint32_t buffer_entry_key_size(const uint8_t *entry) { return load_u32(entry + 1); }
VEL_INLINE uint32_t buffer_entry_size(const uint8_t *entry) {
    return 5 + buffer_entry_key_size(entry);
}
VEL_INLINE int buffer_entry_order(const uint8_t *a, const uint8_t *b) {
    return bytes_order(buffer_entry_key(a), buffer_entry_key_size(a), buffer_entry_key(b),
                       buffer_entry_key_size(b));
}

/* Append an entry without publishing it. Returns the address at which the caller stores the key,
 * or NULL if out of memory. */
VEL_INLINE uint8_t *write_buffer_begin(vel_write_buffer *b, uint32_t keyspace, uint32_t size,
                                       bool inserted) {
    uint32_t all = WRITE_BUFFER_HEAD + size;
    if (vel_unlikely(!b->last || b->last->capacity - b->last->used < all) &&
        !write_buffer_grow(b, all))
        return NULL;
    uint8_t *to = b->last->bytes + b->last->used;
    atomic_set_relaxed(&b->last->used, b->last->used + all);
    atomic_set_relaxed(&b->last->keyspaces, b->last->keyspaces | (uint64_t)1 << keyspace % 64);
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
/* Make all entries visible to new views, atomically. */
VEL_INLINE void write_buffer_publish(vel_write_buffer *b) {
    atomic_set_release(&b->published, b->bytes);
}
/* Append an entry and publish it. */
VEL_INLINE void write_buffer_add(vel_write_buffer *b, uint32_t keyspace, const uint8_t *key,
                                 uint32_t size, bool inserted) {
    uint8_t *to = write_buffer_begin(b, keyspace, size, inserted);
    if (to) bytes_copy(to, key, size);
    write_buffer_publish(b);
}

/* The entries that were published when the view was opened. It keeps their chunks allocated. Follow
 * a chunk's `next` only if more of the view's bytes remain. */
typedef struct {
    write_buffer_chunk *first;
    uint64_t bytes;
} write_buffer_view;

/* Returns false, without opening the view, if no entry is published. Requires: the buffer is not
 * moved or freed during the call. */
bool write_buffer_view_open(write_buffer_view *v, const vel_write_buffer *b);
void write_buffer_view_close(const write_buffer_view *v);
VEL_INLINE bool write_buffer_may_have(const write_buffer_chunk *chunk, uint32_t keyspace) {
    return atomic_get_relaxed(&chunk->keyspaces) >> keyspace % 64 & 1;
}

#endif
