/* queue_notes.h: reports a committed batch to the queues that it has changed (db/queue_state.h),
 * and to their waiters.
 *
 * Threads: commit_lock.
 */
#ifndef VEL_QUEUE_NOTES_H
#define VEL_QUEUE_NOTES_H

#include "write/batch_plan.h"

/* Requires: the batch is published, and its index changes are not cleared yet. */
void queues_note_batch(vel_engine *e, const vel_write *writes, const write_plan *plans,
                       size_t count) VEL_ONE_COPY;

#endif
