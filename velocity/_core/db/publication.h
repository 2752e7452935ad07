/* publication.h: makes a committed batch visible at one moment, although its writer changes the
 * hash tables one document at a time.
 *
 * Before the first change, the writer of several documents exposes an *overlay*, which has the
 * outcome of the whole batch. A read by id looks there before it probes the table. Once it has seen
 * one document of a batch, it therefore finds the others in the overlay or in the table, and it
 * never waits. Reads of several documents validate batch_seq.h, or use a snapshot.
 *
 * The writer also closes the engine's publication latch. A thread that has entered it sees the
 * documents between two batches, without waiting for the planning or the log write of the next.
 * Entering closes the gate of lock-free writes, which does not open again until it has left.
 *
 * A batch can be published while another is suspended in its own publication (yield.h). Each has a
 * *lane* for the overlay, which readers find through the collection.
 *
 * Threads: a writer holds commit_lock.
 *
 * Ordering: a reader raises `overlay_readers` and loads the overlay, and the writer that withdraws
 * it does the reverse, all sequentially consistent. A reader that acquires NULL sees all changes.
 * An odd batch_seq releases the collection's lane.
 */
#ifndef VEL_PUBLICATION_H
#define VEL_PUBLICATION_H

#include "db/batch_index.h"
#include "db/batch_seq.h"

#define OVERLAY_UNWRITTEN UINT64_MAX

typedef struct vel_overlay {
    const batch_index *index;  /* NULL: the changes are not known, so reads wait for commit_lock */
    size_t count;              /* of its operations */
    /* The document after operation i: the vel_ref of its block, a header with BLOCK_COLD, 0 if it
     * is deleted, or OVERLAY_UNWRITTEN. */
    uint64_t (*outcome)(const void *context, size_t i);
    const void *context;
} vel_overlay;

/* `overlay` is NULL for one document. Requires: batch_seq_begin for each collection to change. */
VEL_INLINE void publication_begin(vel_engine *e, const vel_overlay *overlay) {
    engine_requires_lock(e);
    latch_close(&e->publication);
    if (overlay) atomic_set_release(&e->overlays[engine_is_interleaving(e)], overlay);
}
/* publication_begin for changes to any documents. Even reads by id wait for their end. */
void publication_begin_all(vel_engine *e);
VEL_INLINE void publication_end(vel_engine *e, bool has_overlay) {
    batch_seq_end(e);
    if (vel_likely(!e->yielding.is_publishing)) latch_open(&e->publication);
    if (!has_overlay) return;
    uint32_t lane = engine_is_interleaving(e);
    uint32_t *readers = &e->overlay_readers[lane];
    atomic_set_seq(&e->overlays[lane], NULL);
    if (vel_unlikely(atomic_get_seq(readers))) latch_wait(readers);
}

/* Keep the documents of some collections, or of all if `count` is 0, unchanged until
 * publication_leave. Returns false if a batch that changes them is being published, or if the gate
 * cannot be closed at once. */
bool publication_try_enter(vel_engine *e, vel_collection *const *collections, size_t count);
VEL_INLINE void publication_leave(vel_engine *e) { latch_leave(&e->publication); }

/* Whether a read by id must call overlay_find. */
VEL_INLINE bool overlay_may_have(const vel_engine *e, const vel_collection *c) {
    uintptr_t any = (uintptr_t)atomic_get_acquire(&e->overlays[0]) |
                    (uintptr_t)atomic_get_acquire(&e->overlays[1]);
    return vel_unlikely(any) && collection_batch_seq(c) % 2 &&
           atomic_get_acquire(&e->overlays[atomic_get_relaxed(&c->lane)]);
}
/* Look up a document. Returns VEL_OK with the vel_ref of its block or its cold header in *found;
 * VEL_NOT_FOUND if it is deleted; VEL_END if the table decides; or VEL_BUSY if the reader must wait
 * for commit_lock first. Requires: pinned. */
vel_status overlay_find(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                        size_t id_size, uint64_t *found);

/* The beginning of several reads by id. During a publication, the overlay gives them one state. */
typedef struct { uint64_t batch_seq; bool is_settled; } lookup_start;

VEL_INLINE lookup_start lookups_begin(const vel_engine *e, const vel_collection *c) {
    uint64_t seen = collection_batch_seq(c);
    return (lookup_start){seen, seen % 2 == 0 || overlay_may_have(e, c)};
}
/* Whether those reads have seen one state, so that they need no snapshot. */
VEL_INLINE bool lookups_saw_one_state(const vel_engine *e, const vel_collection *c,
                                      lookup_start start) {
    return start.is_settled && !collection_is_due_now(e, c) &&
           seqlock_unchanged(&c->batch_seq, start.batch_seq);
}

#endif
