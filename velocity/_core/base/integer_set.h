/* integer_set.h: a set of integers that takes 2 to 4 bytes for each member, and one bit for each
 * possible member where they are dense.
 *
 * As in a Roaring bitmap (Chambi et al. 2016), consecutive integers form a chunk, which is an array
 * while it has few members and a bitmap otherwise. A hash table finds the chunks.
 *
 * Threads: the set does no locking.
 */
#ifndef VEL_INTEGER_SET_H
#define VEL_INTEGER_SET_H

#include "base/base.h"

/* Zeroed: empty. */
typedef struct {
    uint64_t count;               /* members */
    struct integer_chunk *chunks;  /* the hash table; an empty chunk stays until it is resized */
    size_t slots, used;           /* its size, a power of two, and the slots that have a chunk */
    vel_buffer queue;             /* radix_item: the chunks that the current pass has yet to read */
} integer_set;

void integer_set_free(integer_set *s);
bool integer_set_has(const integer_set *s, uint64_t n);
/* Requires: `n` is not a member. Returns VEL_OK or VEL_E_NOMEM. */
vel_status integer_set_add(integer_set *s, uint64_t n);
/* integer_set_add for each uint64_t in a buffer. Their CPU cache misses overlap. */
vel_status integer_set_add_all(integer_set *s, const vel_buffer *integers);
/* Returns whether `n` was a member. Fastest in the order of integer_set_read. */
bool integer_set_remove(integer_set *s, uint64_t n);
/* Append the members of the next chunk to *out, as ascending uint64_t. A pass reads the chunks in
 * ascending order. Chunks that are added during a pass may be left for the next one, which a call
 * with an empty *out begins. Returns VEL_OK, VEL_END at the end of a pass or if the set is empty,
 * or VEL_E_NOMEM. */
vel_status integer_set_read(integer_set *s, vel_buffer *out);

#endif
