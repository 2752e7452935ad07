/* turns.h: decides which job of a key may start next. docs/internals/queue.md has the rules.
 *
 * The result depends only on the documents and key_limit, and not on the time. So a job that is
 * found may have expired, or not be due yet.
 *
 * Threads and results: as in queue.h. Requires: q->keys. A key is given as it is in the indexes.
 */
#ifndef VEL_QUEUE_TURNS_H
#define VEL_QUEUE_TURNS_H

#include "queue/entries.h"

/* It reads no documents, so it counts expired jobs until those are removed. */
vel_status queue_has_key(vel_queue *q, job_bytes key);
/* Whether a job starts only in its turn. If not, it has kept the slot of its first attempt. */
VEL_INLINE bool job_needs_turn(const vel_queue *q, const job_view *job) {
    return q->slots || !job_int(job, JOB_ATTEMPTS);
}
/* The job whose turn it is, if the key has a free slot. */
vel_status queue_find_turn(vel_queue *q, job_bytes key, found_job *out);
/* A job that is neither held nor blocked, and whose id is not `turn`, which may be empty. It leaves
 * out the first delayed job, which would otherwise be rewritten for each job that precedes it.
 * Requires: q->slots. */
vel_status queue_find_out_of_turn(vel_queue *q, job_bytes key, job_bytes turn, found_job *out);

#endif
