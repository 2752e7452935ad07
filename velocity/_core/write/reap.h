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
/* Remove all documents of a deterministic engine that are due at `now`, in order of collection and
 * id, so that every replica has the same changes. The other functions remove none there. */
vel_status engine_reap_ordered(vel_engine *e, int64_t now, vel_error *error);

#endif
