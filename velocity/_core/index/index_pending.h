/* index_pending.h: the documents that an index build has marked, but not yet indexed.
 *
 * The index has no entries for a pending document. A write to one adds the entries of the new
 * version, as an insert does, and removes its mark (db/scan_marks.h).
 *
 * The build inserts entries blindly, which is wrong if a document with the same hash already has
 * one of them. Such documents also share their tag, which the build and the writers notice without
 * reading anything.
 *
 * A tentative index rejects no write, and its name is free. A write that it would reject ends its
 * build instead.
 *
 * Threads: commit_lock.
 */
#ifndef VEL_INDEX_PENDING_H
#define VEL_INDEX_PENDING_H

#include "db/block.h"
#include "db/scan_marks.h"
#include "index/index.h"

typedef struct index_pending {
    scan_marks *marks;
    integer_set shared_tags;  /* tags that have had several documents */
    integer_set hashes;       /* low bits of the hashes of the indexed documents with those tags */
    struct index_builder *tentative;  /* the builder of a tentative index, else NULL */
    vel_error rejection;      /* of the write that has ended a tentative build; status 0: none */
} index_pending;

VEL_INLINE bool index_is_tentative(const vel_index *ix) {
    return ix->pending && ix->pending->tentative;
}

/* Whether the document whose block has this header is pending. */
VEL_INLINE bool index_is_pending(const vel_index *ix, uint64_t header) {
    return vel_unlikely(ix->pending != NULL) &&
           integer_set_has(&ix->pending->marks->addresses, header & BLOCK_ADDRESS);
}
/* Record that several documents have a tag. Returns VEL_OK or VEL_E_NOMEM. */
vel_status index_pending_share(index_pending *p, uint64_t tag);
/* Record that a document is about to be indexed. Returns VEL_OK; VEL_MISMATCH if an indexed
 * document may have the same hash; or VEL_E_NOMEM. */
vel_status index_pending_admit(index_pending *p, uint64_t hash);
/* The progress of a build, from 0 to 1. A pending document counts as half done. */
double index_progress(const vel_index *ix);

#endif
