/* watchers.h: keeps the cost of a write independent of the feed readers of other collections.
 *
 * The engine lists the collections in the order of their last writes, so the recently written ones
 * are found without visiting the others. A write is recorded if its collection has a running
 * reader, and always in a replica.
 *
 * A reader that has passed the last write of its collection is *idle*. It skips frames without
 * reading them, and needs no history. The next write gives it the place at which it continues.
 *
 * Threads: watch_lock guards all fields. The functions take it.
 */
#ifndef VEL_WATCHERS_H
#define VEL_WATCHERS_H

#include "db/engine.h"

/* The last frame that can no longer be rolled back, and so is or may be acknowledged. */
VEL_INLINE uint64_t visible_seq(const vel_engine *e) {
    return e->options.sync_writes ? atomic_get_acquire(&e->log.durable_seq)
                                  : atomic_get_acquire(&e->log.seq);
}

/* The place of the next frame. Requires: commit_lock. */
change_place changes_end(const vel_engine *e);

/* --- writers. They hold commit_lock. ---------------------------------------------------------- */

/* Whether watchers_note may have anything to do. */
VEL_INLINE bool watchers_exist(const vel_engine *e) {
    return atomic_get_relaxed(&e->changes) || e->options.replica;
}
/* Record that frames up to `frame` change a collection, before the first is added to the log. */
void watchers_note(vel_engine *e, vel_collection *c, uint64_t frame);

/* --- readers ---------------------------------------------------------------------------------- */

/* Register a new reader. Requires: commit_lock. */
void watchers_add(vel_changes *r);
void watchers_remove(vel_changes *r);
/* Make a reader idle if it has passed the last write of its collection. */
void watchers_try_idle(vel_changes *r);
/* Move a reader past the frames that it need not read. Returns whether no others are visible. */
bool watchers_skip(vel_changes *r);
/* End the waits of all readers, for an engine that is closing. */
void watchers_wake_all(vel_engine *e);

/* --- threads that serve many readers ---------------------------------------------------------- */

/* Append the number (u32) of each collection that may have been written or dropped after frame
 * `seq`. The result is complete up to frame *through. Returns VEL_OK or VEL_E_NOMEM. */
vel_status watchers_list_written(vel_engine *e, uint64_t seq, uint64_t *through, vel_buffer *out);
/* Wait at most `ns` for a write after frame `seq` to a collection that has a reader. Returns
 * VEL_OK, VEL_BUSY on timeout, or VEL_E_CLOSED. Call without the GIL. */
vel_status watchers_wait_any(vel_engine *e, uint64_t seq, int64_t ns);

#endif
