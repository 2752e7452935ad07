/* background.h: an engine's background threads: the flusher, and three more that start on demand.
 *
 * The flusher syncs the log every flush_interval, seals full segments, reaps expired documents,
 * reclaims retired blocks and releases memory that large documents left unused. The compactor
 * follows the policy of log/space_policy.h. The preallocator preallocates memory and log
 * space for future writes; the flusher releases these after a second with few writes. The
 * preallocator also retries operations that failed on a full or failing disk. The checkpointer
 * flushes the write buffer and merges runs (checkpoint.h). All four sleep without a timeout while
 * they have no work, except that the preallocator watches a container that the engine has outgrown
 * (db/cache_growth.h).
 *
 * The hybrid mode has a fifth thread, which loads the hot set and then saves it at intervals
 * (checkpoint/hot_set.h). Loading can take minutes, for which no other thread's work could wait.
 *
 * The syncer (db/wake.h) starts once a write interleaves with a large batch.
 *
 * Threads: the thread that opens or closes the engine calls start and stop. It must hold no lock,
 * because the threads take the engine's locks.
 */
#ifndef VEL_BACKGROUND_H
#define VEL_BACKGROUND_H

#include "base/base.h"

struct vel_engine;

/* Returns VEL_OK, or VEL_E_IO if a thread cannot be started, in which case none is running. */
vel_status background_start(struct vel_engine *e, vel_error *error);
/* Start the hot set thread. Requires: the engine is open, writable and bounded. */
void background_start_hot_set(struct vel_engine *e);
/* Let the threads finish their current work, and join them. Called once. */
void background_stop(struct vel_engine *e);

#endif
