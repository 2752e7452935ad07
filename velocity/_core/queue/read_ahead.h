/* read_ahead.h: loads the next ready jobs into the cache, so that their claims neither wait for the
 * disk nor release the GIL.
 *
 * Threads: any, without the GIL; one at a time does the work. Takes commit_lock.
 */
#ifndef VEL_QUEUE_READ_AHEAD_H
#define VEL_QUEUE_READ_AHEAD_H

#include "queue/queue.h"

/* A claim of `topics` has found this job cold. Errors are left to the claims that meet them. */
void read_ahead(vel_queue *q, job_topics topics, const job_view *job) VEL_ONE_COPY;

#endif
