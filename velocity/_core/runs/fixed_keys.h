/* fixed_keys.h: flushes and merges keydir runs. All their keys have 16 bytes, so they are sorted,
 * compared and encoded as integers. The files have the format of run.h.
 *
 * Threads: the functions only touch their arguments.
 */
#ifndef VEL_FIXED_KEYS_H
#define VEL_FIXED_KEYS_H

#include "base/radix.h"
#include "runs/merge_iter.h"

#define FIXED_KEY_SIZE 16u
#define FIXED_POINTER_BITS 62

/* `key` is the head: the keyspace and the tag. `value` is 2 * the log pointer, + 1 if inserted. */
typedef radix_item fixed_key;

VEL_INLINE fixed_key fixed_key_make(uint64_t head, uint64_t pointer, bool inserted) {
    return (fixed_key){head, pointer << 1 | inserted};
}
VEL_INLINE uint32_t fixed_key_keyspace(fixed_key k) { return (uint32_t)(k.key >> 32); }
VEL_INLINE uint64_t fixed_key_pointer(fixed_key k) { return k.value >> 1; }
VEL_INLINE bool fixed_key_is_inserted(fixed_key k) { return k.value & 1; }
/* The next two avoid branches, which the CPU could not predict for hashed keys. */
VEL_INLINE bool fixed_key_is_before(fixed_key a, fixed_key b) {
    return a.key < b.key + (a.value < b.value);  /* no head is UINT64_MAX */
}
VEL_INLINE bool fixed_keys_cancel(fixed_key a, fixed_key b) {
    return !((a.key ^ b.key) | (a.value ^ b.value ^ 1));
}

/* run_next for 1 to *count keys. *count receives their number. In run_read.c. */
vel_status run_next_fixed(run_cursor *c, fixed_key *keys, size_t *count, vel_error *error);
/* run_write for ascending keys. A repeated key is VEL_E_CORRUPT. In run_write.c. */
vel_status run_write_fixed(run_writer *w, const fixed_key *keys, size_t count, vel_error *error);

/* Sort keys and remove those that cancel. `spare` is scratch space for `count` keys. Returns the
 * number that remain. */
size_t fixed_keys_sort(fixed_key *keys, fixed_key *spare, size_t count);
/* Write the sum of the runs of a newly opened iterator. If they include the `oldest`, a deleted key
 * is corruption. Returns the same as runs_merge. */
vel_status fixed_keys_merge(merge_iter *c, bool oldest, const merge_callbacks *callbacks,
                            run_writer *w, vel_error *error);

#endif
