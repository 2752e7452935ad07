/* journal.h: gathers which keys came into trees and which went, until that is written to disk.
 *
 * Each tree that takes part has a number, its key space. An entry is the change of one key there.
 * Entries lie in the order of the changes, so that opposite ones may follow one another.
 *
 * Threads: the owner's commit lock guards a journal.
 */
#ifndef VEL_JOURNAL_H
#define VEL_JOURNAL_H

#include "base/base.h"

#define JOURNAL_HEAD 9u  /* bytes of an entry in front of the key */
#define JOURNAL_SPACE_SIZE 4u
#define JOURNAL_AHEAD 256u  /* bytes that are fetched ahead of the entries */
#define JOURNAL_SLACK 16u  /* bytes that may be read behind an entry */

typedef struct journal_piece {
    struct journal_piece *next;
    uint32_t used, room;
    uint8_t bytes[];
} journal_piece;

/* Zeroed: empty. */
typedef struct {
    journal_piece *first, *last;
    uint64_t count, bytes;    /* of entries; read relaxed */
    bool lost;                /* there was no memory for one: what is written would be wrong */
} vel_journal;

void journal_free(vel_journal *j);
/* Room for an entry in the last piece; false: no memory. */
bool journal_grow(vel_journal *j, uint32_t size);

/* An entry is a byte, whether the key came, and then a string as radix_sort_strings takes them: its
 * size, the key space (big-endian) and the key. Returns the place for the key; NULL: no memory. */
VEL_INLINE uint8_t *journal_begin(vel_journal *j, uint32_t space, uint32_t size, bool comes) {
    uint32_t all = JOURNAL_HEAD + size;
    if (vel_unlikely(!j->last || j->last->room - j->last->used < all) && !journal_grow(j, all))
        return NULL;
    uint8_t *to = j->last->bytes + j->last->used;
    j->last->used += all;
    atomic_set_relaxed(&j->count, j->count + 1);
    atomic_set_relaxed(&j->bytes, j->bytes + all);
    /* Unlocking the commit lock waits for these stores. The keeper used their cache lines last. */
    __builtin_prefetch(to + JOURNAL_AHEAD, 1);
    to[0] = comes;
    store_u32(to + 1, JOURNAL_SPACE_SIZE + size);
    store_u32(to + 5, __builtin_bswap32(space));
    return to + JOURNAL_HEAD;
}
VEL_INLINE void journal_add(vel_journal *j, uint32_t space, const uint8_t *key, uint32_t size,
                            bool comes) {
    uint8_t *to = journal_begin(j, space, size, comes);
    if (to) bytes_copy(to, key, size);
}

#endif
