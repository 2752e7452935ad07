/* memtable.h: a sorted view of a write buffer, which is read like a sorted run (SSTable) until the
 * buffer is flushed.
 *
 * A write buffer holds its entries in write order. Before a reader uses a keyspace, it inserts the
 * new entries of that keyspace into two B-trees, one per sign. Writers therefore pay nothing, and
 * keyspaces that are never read are not sorted twice. A keydir lookup of one tag first checks a
 * Bloom filter, which costs a tenth as much to maintain.
 *
 * Threads: requires the commit lock that guards the slab.
 */
#ifndef VEL_MEMTABLE_H
#define VEL_MEMTABLE_H

#include "runs/merge_iter.h"

#define MEMTABLE_KEYSPACES 15u  /* keyspaces sorted individually; any others are sorted together */

/* A position in a write buffer. A zeroed struct is the start of the buffer. */
typedef struct { const write_buffer_chunk *chunk; uint32_t at; } write_buffer_position;

typedef struct {
    vel_btree keys[2];        /* deleted keys, inserted keys */
    btree_cursor at[2];
    uint32_t count, keyspaces[MEMTABLE_KEYSPACES];
    write_buffer_position next[MEMTABLE_KEYSPACES + 1];  /* per keyspace: first unread entry */
    uint64_t *heads;          /* owned: Bloom filter of keydir keys; NULL until the first lookup */
    write_buffer_position next_head;  /* first entry that is not in the filter */
} vel_memtable;

/* Add a write buffer's entries for a keyspace to a merge iterator. If `head` is set, only the keys
 * with that prefix are needed (merge_iter_find). *u is initially NULL. After each call the iterator
 * must seek before it reads. Returns VEL_OK or VEL_E_NOMEM. The caller calls memtable_free. */
vel_status memtable_add(vel_memtable **u, const vel_write_buffer *j, uint32_t keyspace,
                        const uint64_t *head, vel_slab *slab, merge_iter *to);
void memtable_free(vel_memtable *u);
/* Bytes allocated in the slab. */
VEL_INLINE uint64_t memtable_memory(const vel_memtable *u) {
    return u ? u->keys[0].memory + u->keys[1].memory : 0;
}

#endif
