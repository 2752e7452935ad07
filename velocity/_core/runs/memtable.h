/* memtable.h: reads a journal as if it were a run, until it is one.
 *
 * A journal has its entries in the order of time. A reader of a key space first puts the new
 * entries of that space into two trees, one for each sign. So writers pay nothing, and spaces that
 * nobody reads are not sorted twice. Who asks a map for one tag first asks a Bloom filter, which
 * costs a tenth to keep up.
 *
 * Threads: the commit lock of the slab.
 */
#ifndef VEL_MEMTABLE_H
#define VEL_MEMTABLE_H

#include "runs/merge_iter.h"

#define MEMTABLE_KEYSPACES 15u  /* are sorted in one by one; all further ones together */

/* A place in a journal. Zeroed: its beginning. */
typedef struct { const write_buffer_chunk *chunk; uint32_t at; } write_buffer_position;

typedef struct {
    vel_btree keys[2];        /* that went; that came */
    btree_cursor at[2];
    uint32_t count, keyspaces[MEMTABLE_KEYSPACES];
    write_buffer_position next[MEMTABLE_KEYSPACES + 1];  /* of each space: the first entry not
                                                          * looked at */
    uint64_t *heads;          /* owned: the filter, of the keys of maps; NULL: nobody has asked */
    write_buffer_position next_head;  /* the first entry that it lacks */
} vel_memtable;

/* Let a cursor count what a journal has of a key space, or with `head` of the keys that begin so
 * (merge_iter_find). *u is NULL at first. The cursor must seek before it reads, and again after
 * each such call. VEL_OK, VEL_E_NOMEM. The caller calls memtable_free. */
vel_status memtable_add(vel_memtable **u, const vel_write_buffer *j, uint32_t keyspace,
                        const uint64_t *head, vel_slab *slab, merge_iter *to);
void memtable_free(vel_memtable *u);
/* Bytes in the slab. */
VEL_INLINE uint64_t memtable_memory(const vel_memtable *u) {
    return u ? u->keys[0].memory + u->keys[1].memory : 0;
}

#endif
