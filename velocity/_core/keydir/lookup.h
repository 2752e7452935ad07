/* lookup.h: reads a keydir without commit_lock, from a run view (db/run_view.h).
 *
 * Why a read of a tag is linearizable. A reader uses a run view only after its probe found the tag
 * missing, or overlapped a fault-in or an eviction. A writer keeps its documents in the table while
 * it changes them, and publishes both keys of a replacement together. At that instant, therefore,
 * the write buffer had every change to the tag that any reader had seen, and the later run view is
 * a state between that instant and the reader's return. A delete from a partition that is not
 * resident takes effect when its key is published, because every reader of the missing tag consults
 * a run view. A rollback is published like any other write.
 *
 * A run view that is not complete is used only for partitions that are still not resident after it
 * was taken. Such a partition has not changed; any other is read from the table.
 *
 * The reader is pinned from before the run view until it has read the log. Compaction, drops and
 * close wait for pins before they remove a record that was live, so its addresses stay readable.
 *
 * Threads: without the GIL. Requires: pinned, and engine_readable since.
 */
#ifndef VEL_LOOKUP_H
#define VEL_LOOKUP_H

#include "keydir/keydir.h"

/* Replace *pointers with the log pointers (u64) of the documents with the tag of `hash`. Returns
 * VEL_OK; VEL_MISMATCH if the table has all of them and must be probed again; or VEL_BUSY if the
 * caller must fault in the tag under commit_lock, which repairs the runs or reports the error. */
vel_status keydir_lookup(vel_engine *e, const vel_collection *c, uint64_t hash,
                         vel_buffer *pointers);
/* keydir_lookup for many hashes, in one run view. Each result is the header of a cold block if the
 * tag has exactly one document, or one of these values. */
#define LOOKUP_ABSENT 0u
#define LOOKUP_UNDECIDED 1u  /* the tag has several documents, or keydir_lookup would fail */
void keydir_lookup_many(vel_engine *e, const vel_collection *c, const uint64_t *hashes,
                        size_t count, uint64_t *headers);

/* Call `visit` for the documents with from <= tag < to, until it returns a status other than
 * VEL_OK, which is then returned. A document that exists throughout the call is visited exactly
 * once, with a log pointer that it had during the call. Each call passes over the write buffers, so
 * a range should have many documents. Returns VEL_BUSY, possibly after some visits, if the runs are
 * corrupt or being rebuilt: list the range under commit_lock instead. Requires: a directory. */
typedef vel_status (*keydir_visit)(void *context, uint64_t tag, uint64_t pointer);
vel_status keydir_walk(vel_engine *e, const vel_collection *c, uint64_t from, uint64_t to,
                       keydir_visit visit, void *context);

#endif
