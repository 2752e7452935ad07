/* follow.h: a read-only follower, an engine that tails the write-ahead log of the process that owns
 * the directory.
 *
 * The owner appends frames to the log through a memory mapping, and writes the length of a frame
 * last. So a frame that has a length is complete, and the owner never retracts it. A follower opens
 * the directory as in crash recovery, then polls for new frames and applies them (replay.h). It
 * writes no file, and the owner never waits for it. Its only lock is that of log/readers.h.
 *
 * The manifest has the names and metadata of collections. The follower applies frames one by one
 * only while the manifest is unchanged. A change is applied together with the frames around it
 * (transition.h), so that only states that existed can be observed.
 *
 * Files that compaction has removed stay readable while they are open. A follower resyncs
 * (resync.h) if frames were removed before it could read them.
 *
 * With sync_writes the owner may roll back a write until it is durable. The owner announces this
 * mode in LOCK, and a follower then applies only durable frames.
 *
 * Threads: the polling thread holds `lock`. Other threads read the engine like any other engine.
 */
#ifndef VEL_FOLLOW_H
#define VEL_FOLLOW_H

#include "db/engine.h"

typedef struct vel_follower vel_follower;

/* Open a directory read-only. options->cache_size 0: documents are never evicted. Returns as
 * engine_open, or VEL_BUSY if the owner is unresponsive, so that the durable position is unknown.
 * The catalog and the documents agree only after the first follow_poll. The caller calls
 * engine_close and then follow_free. Without the GIL. */
vel_status follow_open(const vel_options *options, vel_follower **out, vel_error *error);
vel_engine *follow_engine(const vel_follower *f);
/* Apply everything that was written before the call. Returns VEL_OK; VEL_BUSY if that takes longer
 * than `ns`; VEL_E_CLOSED; VEL_E_* if it cannot be read, leaving the state as it is. Without the
 * GIL. */
vel_status follow_poll(vel_follower *f, int64_t ns, vel_error *error);
/* Poll repeatedly for `ns`. Returns VEL_OK as soon as follow_catalog_changes has increased,
 * VEL_BUSY on timeout, or VEL_E_CLOSED. Without the GIL. */
vel_status follow_run(vel_follower *f, int64_t ns);
/* Increases when a collection is added or dropped, gets new metadata or loses its indexes. */
uint64_t follow_catalog_changes(const vel_follower *f);
/* A collection is marked as dropped at the start of a transition. Call this before reporting the
 * drop: it returns when the writes that preceded it are visible. Without the GIL. */
void follow_wait_catalog(vel_follower *f);
/* Append the names of the indexes that a collection has in this process, each NUL-terminated.
 * Returns VEL_OK or VEL_E_NOMEM. Without the GIL. */
vel_status follow_index_names(vel_engine *e, const vel_collection *c, vel_buffer *out);
/* How long ago, in ns, the follower was last up to date. */
int64_t follow_lag(const vel_follower *f);
/* Why the last poll did not apply everything; "" if it did. */
void follow_failure(vel_follower *f, char *out, size_t size);
/* Whether the engine that owns the directory, in this process, may have frames that `e` lacks. */
VEL_INLINE bool follow_is_behind(const vel_engine *e, const vel_engine *owner) {
    return commit_lock_gate_is_open(&owner->commit_lock) ||
           atomic_get_acquire(&e->log.seq) < atomic_get_acquire(&owner->log.seq);
}
/* Call it when a collection's indexes have changed: it invalidates the cached query plans. */
VEL_INLINE void follow_replan(vel_collection *c) { collection_metadata_changed(c); }
/* Free a follower and its engine, as engine_free does. Requires: the engine is closed. */
void follow_free(vel_follower *f);

#endif
