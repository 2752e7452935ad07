/* wake.h: wakes the threads of an engine (background.h), and those that wait for changes.
 *
 * Threads: each function says what it requires.
 */
#ifndef VEL_WAKE_H
#define VEL_WAKE_H

#include "db/engine.h"

/* Wake the flusher when something must be flushed or is due, the compactor when there is garbage,
 * the preparer when something must be made ready, and the keeper for the runs. Any thread, with any
 * lock but wake_lock. */
void background_wake_flusher(vel_engine *e);
void background_wake_compactor(vel_engine *e);
void background_wake_preallocator(vel_engine *e);
void background_wake_checkpointer(vel_engine *e);
/* Call it after a failure that health reports. A second after the last call the preparer retries
 * what failed, so that health recovers in an idle database, too. Locks as above. */
void background_retry_later(vel_engine *e);

/* Whether the slab wants its next region of huge pages (slab.h). The caller then wakes the
 * preparer. Requires: commit_lock. */
VEL_INLINE bool background_request_region(vel_engine *e) {
    engine_requires_lock(e);
    if (vel_likely(!e->slab.spare_needed)) return false;
    e->slab.spare_needed = false;
    return e->spare_requested = true;
}
/* Let go of commit_lock after documents have come into memory without a write. As a write does, it
 * asks the preparer for that region, unless the cache is a small one. */
void background_unlock_filled(vel_engine *e);

/* Call it when the disk is full. It waits until compaction has removed files. *seen is the value of
 * reclaim_count before the write that failed, and gets the present one. Returns false if a whole
 * pass removed nothing. The caller holds no lock. */
bool background_wait_space(vel_engine *e, uint64_t *seen);
/* Compaction calls these when it begins or ends a pass, or has given files back. */
typedef enum { PASS_BEGINS, PASS_ENDS, PASS_RECLAIMED } pass_event;
void background_notify_pass(vel_engine *e, pass_event event);

/* Wake the threads that wait for changes. Requires not commit_lock. */
void changes_wake(vel_engine *e);

/* Long work calls this between two holds of commit_lock. A mutex is not fair: a thread that takes
 * it again at once gets it before the waiting ones have woken up. */
void background_yield(void);

#endif
