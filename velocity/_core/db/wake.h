/* wake.h: wakes an engine's background threads (background.h) and waiting feed readers.
 *
 * Threads: see the requirements of each function.
 */
#ifndef VEL_WAKE_H
#define VEL_WAKE_H

#include "db/engine.h"

/* Wake the flusher to sync the log or reap documents, the compactor for a pass with a `demand`
 * (log/space_policy.h) or none, the preallocator to preallocate, or the checkpointer to maintain
 * the runs. Call from any thread, holding any lock except wake_lock. */
void background_wake_flusher(vel_engine *e);
void background_request_pass(vel_engine *e, unsigned demand);
void background_wake_preallocator(vel_engine *e);
void background_wake_checkpointer(vel_engine *e);
/* Call after a failure that the health checks report. One second after the last call, the
 * preallocator retries the failed operations, so that an idle database also becomes healthy again.
 * Locking as above. */
void background_retry_later(vel_engine *e);

/* Have the log synced within flush_interval, even while the flusher waits for a suspended batch.
 * A thread of its own does that, the *syncer*, which the first call starts. Returns false if there
 * is none. Requires: commit_lock, held until the write is in the log. */
bool background_request_sync(vel_engine *e);

/* Whether the slab needs its next region of huge pages (slab.h). If so, the caller wakes the
 * preallocator. Requires: commit_lock. */
VEL_INLINE bool background_request_region(vel_engine *e) {
    engine_requires_mutex(e);
    if (vel_likely(!e->slab.spare_needed)) return false;
    e->slab.spare_needed = false;
    return e->spare_requested = true;
}
/* Release commit_lock after loading documents into memory without a write. Like a write, this
 * requests that region from the preallocator, unless the cache is small. */
void background_unlock_filled(vel_engine *e);

/* Call when the disk is full, to wait until compaction has removed files. *seen is the value of
 * reclaim_count before the failed write, and receives the current value. Returns false if a
 * complete pass removed nothing. Requires: no lock is held. */
bool background_wait_space(vel_engine *e, unsigned demand, uint64_t *seen);
/* Compaction reports its progress to those writers. The first function returns their demand. */
unsigned background_begin_pass(vel_engine *e);
void background_note_reclaimed(vel_engine *e);
void background_end_pass(vel_engine *e);

/* Wake the threads that wait for the changes made since the last call (watchers.h). Requires:
 * commit_lock is not held. */
void changes_wake(vel_engine *e);

/* Long operations call this between releasing and retaking commit_lock. A mutex is not fair: a
 * thread that relocks it immediately wins before the waiters have woken up. */
void background_yield(void);

#endif
