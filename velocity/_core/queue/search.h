/* search.h: finds the next jobs of a queue in its indexes. A job that it finds may have expired
 * (queue_read). Threads and results: as in queue.h. */
#ifndef VEL_QUEUE_SEARCH_H
#define VEL_QUEUE_SEARCH_H

#include "queue/entries.h"

/* The ready job that is next in those of the topics that are not paused. */
vel_status queue_find_ready(vel_queue *q, job_topics topics, found_job *out);
/* Likewise, a due job in the state "delayed" or "held". It examines a limited number of topics and
 * priorities. */
vel_status queue_find_due_in(vel_queue *q, const char *state, job_topics topics, found_job *out);
/* The delayed or held job that has been due for the longest time. */
vel_status queue_find_due(vel_queue *q, found_job *out);
vel_status queue_find_due_lease(vel_queue *q, found_job *out);

/* These read no documents, so they count expired jobs until those are reaped. */
vel_status queue_has_ready(vel_queue *q, job_topics topics);
/* The next time at which a job or a lease document is due, or INT64_MAX. */
vel_status queue_next_due(vel_queue *q, int64_t *due);

#endif
