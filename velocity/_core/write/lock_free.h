/* lock_free.h: commits the overwrite of one document with one atomic instruction.
 *
 * `head` identifies the descriptor of the latest commit. A pinned writer:
 *
 *   1. Compares, takes a *lane*, and builds its record in a block that the lane has in stock.
 *   2. Loads `head`, finishes that commit if necessary, and checks that its own slot is unchanged.
 *   3. Swaps `head` to its descriptor. This *decides* the write: it fixes its sequence number, its
 *      timestamp and its place in the log. It fails only if another write was decided, or the gate
 *      has closed.
 *   4. *Finishes*: stores the frame, agrees on a verdict, and then publishes the block.
 *
 * At most one commit is unfinished, and any thread can finish it, so nobody waits for its writer.
 * A frame is complete before its document is visible and before the next frame begins. The log
 * therefore has no holes, and its order is the only order.
 *
 * The gate (base/commit_lock.h). Whoever takes commit_lock removes the head, finishes that commit,
 * and *settles* the bookkeeping that the writers have left: the log's tail, live bytes, the write
 * buffer and the cache. Holders of the lock thus never see this module. While the gate is open,
 * nothing that the lock guards changes, except by settling. A *permit* is a copy of what a write
 * needs to know about its collection, and is valid for one opening. Writers open the gate, settle
 * and restock with a try-lock. They take the locked path if that fails and their stock is used up.
 *
 * A helper may resume long after the commit was finished. Its steps are then harmless:
 *   - It stores the same bytes to the frame. A segment is unmapped, and the place of an aborted
 *     frame is reused, only once the helper has left its lane (log.h).
 *   - The verdict, batch_seq and change_count are swapped from values that never recur.
 *   - The slot is swapped from the old block, which is retired only once its commit is no longer
 *     the head. The helper was pinned before that, so the block cannot have returned to the slot.
 *
 * The verdict. A store to the mapping can fail (log/mapped.h), and the ownership can be lost. The
 * first thread that has stored the whole frame checks both, and its swap binds the others. An
 * aborted commit is never published and has no successor. Its writer takes the locked path, which
 * closes the gate, and then recovers or reports the error.
 *
 * Code that reads the log's sequence number without the lock must settle first.
 *
 * Threads: any. Requires: not pinned.
 *
 * Ordering: the swap of `head` releases the block and the descriptor, and continues the release
 * sequence of the opening. Descriptors, permits and the window are reused, so they are copied as
 * under a seqlock. A descriptor's copy is valid if `head` is unchanged afterwards, and the others
 * if the opening is. `head` includes a turn that never recurs, so step 3 validates all of them.
 * Each step of the publication is a release, and a thread that finds it done acquires it. Whoever
 * has finished a commit has thus seen all of it, and passes that on by FINISHED or by step 3.
 * Readers see the order of the locked path: an odd batch_seq, the slot, change_count, an even one.
 */
#ifndef VEL_LOCK_FREE_H
#define VEL_LOCK_FREE_H

#include "write/apply.h"

#define LOCK_FREE_RECORD_MAX 4000u  /* bytes */
/* Opening and closing the gate costs more than one write saves. After a write that does not
 * qualify, this many that do also take the locked path. */
#define LOCK_FREE_DELAY 8u

/* Set up the engine's `lock_free`, if its options allow such writes. VEL_OK or VEL_E_NOMEM. */
vel_status lock_free_open(vel_engine *e);
void lock_free_close(vel_engine *e);

/* Whether an operation can qualify, depending on its document. */
VEL_INLINE bool lock_free_accepts(const vel_write *w) {
    return (w->kind == WRITE_PUT || w->kind == WRITE_MERGE || w->kind == WRITE_EDIT) &&
           (w->require == REQUIRE_NONE || w->require == REQUIRE_PRESENT) &&
           !(w->flags & (WRITE_IF_EXPIRY | WRITE_AUTOMATIC)) && !w->expiry;
}
VEL_INLINE bool lock_free_is_due(const vel_engine *e) {
    return !atomic_get_relaxed(&e->lock_free_delay);
}
VEL_INLINE void lock_free_postpone(vel_engine *e) {
    atomic_set_relaxed(&e->lock_free_delay, LOCK_FREE_DELAY);
}
/* Call it for a batch of the locked path that might have qualified. */
VEL_INLINE void lock_free_advance(vel_engine *e) {
    uint32_t delay = atomic_get_relaxed(&e->lock_free_delay);
    if (delay && e->lock_free) atomic_set_relaxed(&e->lock_free_delay, delay - 1);
}

/* engine_apply for one operation. Returns VEL_OK; VEL_MISMATCH, only with APPLY_WANT_CURRENT; or
 * VEL_END if it is left to the locked path, as errors are. It waits only for the lock of the name
 * dictionary, if an edit adds a name. Requires: lock_free_is_due and lock_free_accepts. */
vel_status lock_free_apply(vel_engine *e, vel_write *w, int64_t now, int flags,
                           vel_outcome *outcome) VEL_ONE_COPY;

/* These require commit_lock. */

/* Whether writers have memory in stock. */
bool lock_free_has_stock(const vel_engine *e);
/* Return it to the slab, except that of a running writer. */
void lock_free_drop_stock(vel_engine *e);
/* Likewise for the sizes that have not been written for about a second. */
void lock_free_trim(vel_engine *e);

/* For tests: pass PAUSE_LOCK_FREE after each step, with its name as the path (log/faults.h). Any
 * thread, while no write is running. */
void lock_free_pauses_set(bool pauses);

#endif
