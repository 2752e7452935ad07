/* follow.h: an engine that only reads, beside the process that owns its directory.
 *
 * The owner appends frames to the log through a mapping. It writes the length of a frame last. So a
 * frame that has a length is whole, and the owner never takes it back. A follower opens the
 * directory as after a crash. Then it looks for the next frame again and again, and applies it
 * (replay.h). It writes no file and keeps no lock, so the owner does not know of it.
 *
 * The manifest has the names and metadata of collections. The follower applies frames one by one
 * only while the manifest is unchanged. A change is applied together with the frames around it
 * (transition.h), so that only states that existed can be observed.
 *
 * Files that compaction has removed stay readable while they are open. A follower begins anew
 * (resync.h) if it has missed frames that are gone.
 *
 * With sync_writes the owner may undo a write until the disk has it. The owner says so in LOCK. A
 * follower then applies only what is on disk.
 *
 * Threads: the thread that looks for frames holds `lock`. Other threads read the engine like any
 * other engine.
 */
#ifndef VEL_FOLLOW_H
#define VEL_FOLLOW_H

#include "db/engine.h"

typedef struct vel_follower vel_follower;

/* Keeps programs from reading while the state changes. Called with -1 it begins to do so, and
 * returns a number. Called with that number it lets them read again. */
typedef int (*follow_hold)(int held);

/* Open a directory to read it. options->cache_size 0: what was read stays in memory. Returns as
 * engine_open, or VEL_BUSY if the owner stands still, so that nobody knows what is on disk. Its
 * catalog and documents agree only after the first follow_poll. The caller calls engine_close and
 * then follow_free. Without the GIL. */
vel_status follow_open(const vel_options *options, follow_hold hold, vel_follower **out,
                       vel_error *error);
vel_engine *follow_engine(const vel_follower *f);
/* Apply everything that was written before the call. Returns VEL_OK; VEL_BUSY if that takes longer
 * than `ns`; VEL_E_CLOSED; VEL_E_* if it cannot be read: then the state stays as it is. Without the
 * GIL. */
vel_status follow_poll(vel_follower *f, int64_t ns, vel_error *error);
/* Look for frames again and again for `ns`. Returns VEL_OK earlier if follow_catalog_changes has
 * risen, VEL_BUSY when the time is over, or VEL_E_CLOSED. Without the GIL. */
vel_status follow_run(vel_follower *f, int64_t ns);
/* Rises when collections are added, dropped, get other metadata or lose their indexes. */
uint64_t follow_catalog_changes(const vel_follower *f);
/* A collection is marked as dropped at the start of a transition. Call this before reporting the
 * drop: it returns when the writes that preceded it are visible. Without the GIL. */
void follow_wait_catalog(vel_follower *f);
/* Append the names of the indexes that a collection has in this process, each with a NUL. VEL_OK or
 * VEL_E_NOMEM. Without the GIL. */
vel_status follow_index_names(vel_engine *e, const vel_collection *c, vel_buffer *out);
/* How long ago, in ns, the follower was last up to date. */
int64_t follow_lag(const vel_follower *f);
/* Why the last look did not apply everything; "" if it did. */
void follow_failure(vel_follower *f, char *out, size_t size);
/* Whether the engine that owns the directory, in this process, has frames that `e` lacks. */
VEL_INLINE bool follow_is_behind(const vel_engine *e, const vel_engine *owner) {
    return atomic_get_acquire(&e->log.seq) < atomic_get_acquire(&owner->log.seq);
}
/* Call it when a collection has other indexes: queries are then planned anew. */
VEL_INLINE void follow_replan(vel_collection *c) { atomic_add_relaxed(&c->metadata_changes, 1); }
/* Free a follower and its engine, as engine_free does. Requires: the engine is closed. */
void follow_free(vel_follower *f);

#endif
