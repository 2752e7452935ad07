/* tree_read.h: reads a tree that has unloaded ranges, without commit_lock and without loading them.
 *
 * Resident keys come from the tree, under its latch, and the others from a run view (run_view.h).
 * A tree that is dropped or rebuilt loses its keyspace before the runs lose its keys. A run view is
 * therefore valid if the tree still has the keyspace after the run view was taken.
 *
 * Threads: the caller enters the latch and checks that the tree is usable. Both functions leave the
 * latch. They return VEL_OK; VEL_E_NOMEM; or VEL_BUSY if the caller must take commit_lock.
 */
#ifndef VEL_TREE_READ_H
#define VEL_TREE_READ_H

#include "db/run_view.h"

/* Replace *keys with the first `limit` keys of a range, as in run_view_read. There are fewer only
 * at the end of the range. Keys that change during the call may be missed. A tree that is not open
 * must have all its keys in its keyspace. */
vel_status tree_read(vel_engine *e, const vel_btree *t, vel_latch *latch, const vel_range *r,
                     bool reverse, size_t limit, vel_buffer *keys, size_t *count);
/* Count the keys of a range exactly. */
vel_status tree_count_keys(vel_engine *e, const vel_btree *t, vel_latch *latch, const vel_range *r,
                           uint64_t *count);

/* Whether the key at a cursor lies beyond a range, in the cursor's direction. */
VEL_INLINE bool range_is_passed(const vel_range *r, const btree_cursor *at) {
    if (at->reverse) return bytes_order(at->key, at->size, r->from, r->from_size) < 0;
    return r->to && bytes_order(at->key, at->size, r->to, r->to_size) >= 0;
}

#endif
