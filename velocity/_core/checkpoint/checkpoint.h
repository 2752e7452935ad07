/* checkpoint.h: maintains the sorted runs (SSTables; db/keyspaces.h). It flushes the write buffer
 * to runs, merges them and stores the run manifest, so that the next open can use them.
 *
 * The run manifest describes one checkpoint snapshot. Everything written to the log before the
 * snapshot is durable and is contained in the listed runs. The input of a merge is removed only
 * after a run manifest without it is stored.
 *
 * Threads: the checkpointer (background.h) flushes, merges and stores the run manifest. The thread
 * that opens or closes the engine calls the other functions, while no other thread uses the engine.
 */
#ifndef VEL_CHECKPOINT_H
#define VEL_CHECKPOINT_H

#include "db/engine.h"
#include "log/manifest.h"
#include "replay/tail.h"

#define WRITE_BUFFER_FULL ((uint64_t)4 << 20)  /* bytes that trigger a flush */
/* A flush is also triggered when recovery after a crash would need this many reads. */
#define TAIL_READS_FULL 80000u
/* In the bounded modes, a writer flushes the buffer itself above this size. */
#define WRITE_BUFFER_LIMIT (WRITE_BUFFER_FULL / 5 * 8)
#define WRITE_BUFFER_SHARE 64u  /* in memory-first mode, above this part of a larger container */
/* Memory for the active and immutable write buffers, sorting, Bloom filters and the page cache. */
#define CHECKPOINT_MEMORY ((uint64_t)36 << 20)

/* Whether the write buffer should be flushed, and whether the checkpointer has work. Neither takes
 * a lock. */
bool checkpoint_buffer_full(const vel_engine *e);
bool checkpoint_is_due(const vel_engine *e);
/* For tests: flush the write buffers of all engines at this size. 0 restores the default. */
void write_buffer_full_set(uint64_t bytes);
/* Flush the write buffer if it is full, during bulk changes. The threshold grows with the number of
 * runs, to keep that number bounded. Requires: commit_lock. */
void checkpoint_flush_if_full(vel_engine *e);
/* Wait up to five seconds until the run manifest matches the log. Called after segments are
 * replaced and before the manifest records that. If the time runs out, compaction proceeds, and a
 * crash before the next checkpoint rebuilds the runs. Requires: commit_lock is not held. */
void checkpoint_await_manifest(vel_engine *e);
/* Called by a writer when the write buffer has reached its limit. Requires: commit_lock. */
void checkpoint_relieve_stall(vel_engine *e);
/* Flush the write buffer to runs. A failure is recorded, and the next open then finds no runs.
 * Requires: commit_lock. */
void checkpoint_flush(vel_engine *e);
/* Likewise, but on a full disk the write buffer is left for later, up to a limit. */
void checkpoint_try_flush(vel_engine *e);
/* Assign the id and the salt of a new run. */
run_info checkpoint_next_run(vel_engine *e, uint32_t group);
/* Mark the runs as unusable: the next open must rebuild the trees from the documents. Requires:
 * commit_lock. */
void checkpoint_mark_lost(vel_engine *e, const vel_error *error);
/* Flush the write buffer and store the run manifest, so that recovery after a crash has only a
 * short log tail to replay. A nearly full disk postpones it. Requires: checkpoint_lock. */
void checkpoint_take(vel_engine *e);
/* Likewise, even if it takes the last free space. Returns false if it does not fit. */
bool checkpoint_take_now(vel_engine *e);
/* Merge some runs, if that is worthwhile and they have at most `pages_max` pages. Returns whether
 * it merged any. */
bool checkpoint_merge(vel_engine *e, uint64_t pages_max);
/* Merge all runs of a group. Returns VEL_OK or VEL_E_*. Requires: checkpoint_lock. */
vel_status checkpoint_merge_all(vel_engine *e, uint32_t group, vel_error *error);
/* The number of keys that the runs would have without deleted keys. Takes commit_lock. */
uint64_t checkpoint_live_keys(vel_engine *e);
/* Do the checkpointer's work until none is left: flush, merge and store the run manifest. In the
 * modes that keep everything in memory, also fault in the unloaded ranges of all trees. */
void checkpoint_run(vel_engine *e);

/* The implementation of evict_if_needed (keydir/evict.h), in evict.c. */
void checkpoint_evict(vel_engine *e);
/* For tests: evict all records, hash table entries and trees in the bounded modes. */
void checkpoint_evict_all(vel_engine *e);
/* Release memory if an outgrown container is short of it (db/cache_growth.h). Requires: no lock. */
void checkpoint_shrink(vel_engine *e);

/* --- checkpoint_store.c ----------------------------------------------------------------------- */

/* A checkpoint snapshot: the contents of the next run manifest. */
typedef struct {
    run_manifest l;
    uint64_t seq;             /* the log must be durable up to this frame */
    bool deferred;            /* the manifest still lists replaced segments (log.h) */
    uint32_t count;
    vel_run *runs[RUN_GROUPS * RUNS_MAX];  /* holds a reference to each */
    vel_buffer trees, totals;
} checkpoint_snapshot;
/* Capture the current state. Returns VEL_OK, VEL_E_NOMEM, or VEL_BUSY if that is not possible now.
 * Requires: commit_lock, held since the write buffer was made immutable. The caller calls
 * checkpoint_store, even after a failure. */
vel_status checkpoint_capture(vel_engine *e, checkpoint_snapshot *m);
/* Add a run to the snapshot. */
VEL_INLINE void checkpoint_hold_run(checkpoint_snapshot *m, vel_run *run) {
    run_hold(m->runs[m->count++] = run);
}
/* Store the run manifest. `status` is the result of the preceding steps; if it is a failure,
 * nothing is stored. */
vel_status checkpoint_store(vel_engine *e, checkpoint_snapshot *m, vel_status status,
                            vel_error *error);
/* Remove the files of the runs that were merged or dropped. */
void checkpoint_remove_obsolete(vel_engine *e);
/* Flush the rest of the write buffer and store the run manifest. */
void checkpoint_close(vel_engine *e);

/* --- checkpoint_open.c, checkpoint_rebuild.c, checkpoint_check.c ------------------------------ */

/* Load the run manifest and adopt the runs if they match the log. No document is then in memory,
 * and the log tail remains to be replayed; see keyspaces.tail. Returns VEL_OK, VEL_NOT_FOUND if
 * there are no matching runs, or VEL_E_NOMEM. Requires: the end of the log is known. */
vel_status checkpoint_open(vel_engine *e);
/* Remove the runs and the run manifest that did not match. Requires: checkpoint_open returned
 * VEL_NOT_FOUND, and the hash tables were rebuilt from the log. */
void checkpoint_clear(vel_engine *e);
/* Adopt the ordered ids. Returns VEL_OK, VEL_E_NOMEM or VEL_E_MEMORY_LIMIT. Requires:
 * checkpoint_open returned VEL_OK, and the log tail was replayed. */
vel_status checkpoint_adopt_ids(vel_engine *e, vel_error *error);
/* Call when all indexes are created. If the changes of the log tail could not be flushed to runs,
 * it calls checkpoint_rebuild. Returns VEL_OK or VEL_E_*. Requires: commit_lock. */
vel_status checkpoint_end_tail(vel_engine *e, vel_error *error);

/* Call when a run is corrupt, with *error describing the problem. Rebuilds every tree that is not
 * fully resident from the documents, and rewrites all trees to new runs. Writers are blocked until
 * it returns. Returns VEL_OK or VEL_E_*. Requires: commit_lock. */
vel_status checkpoint_rebuild(vel_engine *e, vel_error *error);
/* Read all runs that the next open would adopt. Returns the first problem found. *documents
 * receives the log pointer and tag of each document, as radix_item. */
vel_status checkpoint_verify(const vel_directory *in, const vel_manifest *m, vel_buffer *documents,
                             vel_error *error);

#ifdef VEL_DEBUG
/* Check that the runs hold the same keys as the trees. Requires: the engine is closed. Returns
 * VEL_OK, or VEL_E_CORRUPT with *why. */
vel_status checkpoint_check(vel_engine *e, const char **why);
#endif

#endif
