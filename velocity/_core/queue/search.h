/* search.h: finds the next jobs of a queue in its indexes. See docs/internals/queue.md.
 *
 * Threads: all functions require commit_lock.
 */
#ifndef VEL_QUEUE_SEARCH_H
#define VEL_QUEUE_SEARCH_H

#include "db/engine.h"
#include "index/index.h"

/* The state of one call on a queue. */
typedef struct {
    vel_engine *e;
    vel_collection *c;
    const char *name;  /* of the collection, as in vel_write */
    call_mode mode;
    vel_error *error;
    uint64_t seq;    /* of its last write, for engine_wait_synced; 0: none */
    vel_index *ready, *topics, *timers;  /* valid until commit_lock is released */
} vel_queue;

/* A copy of a job's record. */
typedef struct {
    vel_buffer bytes;
    vel_record record;
    job_body body;
    uint8_t few[1024];
} found_job;

VEL_INLINE void found_open(found_job *j) { buffer_borrow(&j->bytes, j->few, sizeof j->few); }
VEL_INLINE void found_close(found_job *j) { buffer_free(&j->bytes); }

/* Look up the indexes. Returns VEL_MISMATCH if one is missing, or if the collection is dropped. */
vel_status queue_find_indexes(vel_queue *q);

/* The functions below require queue_find_indexes. They return VEL_OK; VEL_NOT_FOUND; VEL_BUSY as
 * the mode specifies; VEL_E_*. */

vel_status queue_find_id(vel_queue *q, const uint8_t *id, uint32_t id_size, found_job *out);
/* The ready job that is next in these topics. */
vel_status queue_find_ready(vel_queue *q, job_topics topics, found_job *out);
/* A delayed or held job that is due at `now`. */
vel_status queue_find_due(vel_queue *q, int64_t now, found_job *out);

/* These two read no documents, so they count expired jobs until those are reaped. */
vel_status queue_has_ready(vel_queue *q, job_topics topics);
vel_status queue_next_due(vel_queue *q, int64_t *due);

#endif
