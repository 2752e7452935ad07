/* batch_seq.h: shows readers which collections have a batch in progress.
 *
 * A batch inserts its index entries and ids before its commit point, and removes the old ones one
 * by one afterwards. Until then a tree has entries that may never be committed, and does not agree
 * with the documents. A collection's `batch_seq` is a seqlock that is odd from a batch's first
 * change of a tree or a document until the whole batch is published or rolled back.
 *
 * It is odd only while the writer holds commit_lock, or during a lock-free commit, which taking the
 * lock finishes. A reader whose validation fails can therefore repeat its read under that lock, or
 * by interleaving (yield.h).
 */
#ifndef VEL_BATCH_SEQ_H
#define VEL_BATCH_SEQ_H

#include "db/engine.h"

/* Make the collection a part of the current batch, if it is not yet. Requires commit_lock. */
VEL_INLINE void batch_seq_begin(vel_engine *e, vel_collection *c) {
    engine_requires_lock(e);
    if (c->batch_seq.value % 2) return;
    atomic_set_relaxed(&c->lane, engine_is_interleaving(e));
    seqlock_begin(&c->batch_seq);
    c->next_in_batch = e->first_in_batch;
    e->first_in_batch = c;
}

/* End the current batch in all of its collections. Call it before releasing commit_lock. */
VEL_INLINE void batch_seq_end(vel_engine *e) {
    engine_requires_lock(e);
    for (; e->first_in_batch; e->first_in_batch = e->first_in_batch->next_in_batch)
        seqlock_end(&e->first_in_batch->batch_seq);
}

/* Whether the reads since collection_batch_seq returned `seen` have overlapped no batch. */
VEL_INLINE bool batch_seq_validate(const vel_collection *c, uint64_t seen) {
    return seqlock_validate(&c->batch_seq, seen);
}

#endif
