/* reap.h: removes expired documents, one collection at a time and in bounded steps.
 *
 * A step loads the next expiries or deletes one batch, which is limited in documents, bytes and
 * time. It reads the documents without commit_lock. The flusher serves the collections in turn. A
 * call that needs an exact count takes steps in its own collection only, and only as many as cost
 * less than checking the documents would.
 *
 * Threads: without the GIL; the functions take commit_lock. One thread at a time reaps a
 * collection: the one that has set the heap's `taken`.
 */
#ifndef VEL_REAP_H
#define VEL_REAP_H

#include "db/engine.h"

#define REAP_BATCH 256u  /* entries per step */

/* Take one step in a collection that is due at `now`. Returns VEL_OK, also after waiting briefly
 * for another thread's step; VEL_END if this engine cannot remove documents itself; VEL_BUSY until
 * the indexes are created; or VEL_E_*. */
vel_status reap_step(vel_engine *e, vel_collection *c, int64_t now, vel_error *error);
/* The steps that a count of a whole collection takes before it checks each document instead. */
VEL_INLINE uint64_t reap_steps_for_count(const vel_collection *c) {
    uint64_t documents = collection_count(c), steps = documents / REAP_BATCH;
    return 2 + (steps < 16 ? steps : 16) + steps / 32;
}
/* The steps that any other read takes: none if the flusher has a backlog in the collection. */
VEL_INLINE uint64_t reap_steps_for_read(const vel_collection *c) {
    return !atomic_get_relaxed(&c->reaping_behind);
}

/* Take one step in the next collection that is due at `now`. *more: further steps are needed.
 * Returns VEL_OK, VEL_BUSY or VEL_E_*. */
vel_status engine_reap(vel_engine *e, int64_t now, bool *more, vel_error *error);

/* A deterministic engine removes documents only through the next functions, so that every replica
 * has the same changes. */

/* Remove all documents that are due at `now`, in order of collection and id. `only`: the one
 * collection, or NULL. */
vel_status engine_reap_ordered(vel_engine *e, vel_collection *only, int64_t now, vel_error *error);
/* List a bounded number of the documents that are due at `now`, and discard the stale heap entries
 * on the way. It skips the copies of collections. An item is the collection's id (u32), the expiry
 * (i64), and the document's id (u16 size, bytes). *more: the bound was reached. It may run
 * concurrently with writes, but not with engine_reap_ordered of the same collections.
 *
 * So that writers cannot outpace expiry, the bound after a full list grows to hold twice the
 * expiring documents that were added since. */
vel_status reap_list(vel_engine *e, int64_t now, vel_buffer *list, bool *more, vel_error *error);
/* Remove the documents of a list that still have their expiry, unless that is after `now`. Returns
 * VEL_E_INVALID if the list is malformed. */
vel_status reap_listed(vel_engine *e, const uint8_t *list, size_t size, int64_t now,
                       vel_error *error);

#endif
