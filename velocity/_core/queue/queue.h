/* queue.h: one call on a job queue, and its reads and writes of documents. See
 * docs/internals/queue.md.
 *
 * The functions of this directory return VEL_OK; VEL_NOT_FOUND if they look something up; VEL_BUSY
 * as the mode specifies; VEL_MISMATCH if the collection is gone or lacks an index; or VEL_E_*.
 *
 * Threads: these require commit_lock and, except for queue_open, that it has succeeded since the
 * lock was taken.
 */
#ifndef VEL_QUEUE_QUEUE_H
#define VEL_QUEUE_QUEUE_H

#include "db/engine.h"
#include "db/write.h"
#include "index/index.h"
#include "queue/states.h"

/* How far a call has come. On a replica, each of its batches stores this, so that it can resume. */
typedef struct {
    int64_t clock;   /* the last time that it has used */
    int64_t jobs;    /* that it has claimed, or applied its event to */
    /* Only of a claim: */
    int64_t size;    /* bytes of those jobs */
    int64_t cost;    /* of the search for the next one */
    int64_t states;  /* in which that search has looked for a due job of its topics */
} queue_progress;

typedef struct {
    vel_engine *e;
    vel_collection *c;
    const char *name;  /* of the collection, as in vel_write */
    int64_t now;       /* ns since 1970 */
    call_mode mode;
    vel_error *error;
    uint64_t seq;      /* of its last write, for engine_wait_synced; 0: none */
    vel_index *ready, *topics, *timers;
    vel_index *keys, *slots;  /* each may be NULL */
    bool is_replica;   /* it is applied from a replicated log (replicated.h) */
    queue_progress progress;
    uint8_t *mark;     /* the place of the progress in the engine's marker, or NULL */
} vel_queue;

/* Whether a replica is applying an entry of cluster protocol version 3, whose writes must be those
 * of 0.3.0. This covers all of the entry: queue calls, commits, and the unblocking at its end.
 * It is false for any other engine. */
VEL_INLINE bool queue_has_old_rules(const vel_engine *e) {
    return vel_unlikely(atomic_get_relaxed(&e->has_old_queue_rules));
}

/* Have the next batch store this progress. */
VEL_INLINE void queue_mark(const vel_queue *q, const queue_progress *p) {
    if (vel_unlikely(q->mark)) memcpy(q->mark, p, sizeof *p);
}

#define BEFORE_ANY_EXPIRY 1  /* a time */

/* No note follows the passing of time. So between these two calls, a replica reads the documents
 * that have expired but are not removed yet. */
VEL_INLINE int64_t queue_ignore_expiry(const vel_queue *q) {
    if (!q->e->options.deterministic) return 0;
    int64_t fixed = clock_is_fixed() ? clock_wall_ns() : 0;
    clock_set_fixed(BEFORE_ANY_EXPIRY);
    return fixed;
}
VEL_INLINE void queue_heed_expiry(const vel_queue *q, int64_t fixed) {
    if (q->e->options.deterministic) clock_set_fixed(fixed);
}

/* Whether an error follows from the documents alone. */
VEL_INLINE bool is_rejection(vel_status status) {
    return status == VEL_E_UNIQUE || status == VEL_E_UNINDEXABLE || status == VEL_E_SCHEMA ||
           status == VEL_E_TOO_LARGE;
}

/* A copy of a record. */
typedef struct {
    vel_buffer bytes;
    vel_record record;
    job_view view;
    bool was_cold;
    uint8_t few[1024];
} found_job;

VEL_INLINE void found_open(found_job *j) { buffer_borrow(&j->bytes, j->few, sizeof j->few); }
VEL_INLINE void found_close(found_job *j) { buffer_free(&j->bytes); }
VEL_INLINE job_bytes found_id(const found_job *j) {
    return (job_bytes){j->record.id, j->record.id_size};
}

/* Returns VEL_OK or VEL_MISMATCH. It does not require queue_open. */
vel_status queue_find_indexes(vel_queue *q);
/* Whether the turns of keys may have changed without a note, since the last queue_open. Requires:
 * queue_find_indexes. */
VEL_INLINE bool queue_has_other_turns(const vel_queue *q, const queue_state *state) {
    return state->key_index != q->keys || state->slot_index != q->slots;
}
/* Look up the indexes, and bring q->c->queue up to date. */
vel_status queue_open(vel_queue *q);

typedef bool (*job_test)(const found_job *job, const void *context);
/* Read the document of an index entry, if it passes a test. Except with queue_has_old_rules it may
 * have expired: the caller then removes it, so that no later search has to pass it. */
vel_status queue_read(vel_queue *q, uint64_t hash, job_test test, const void *context,
                      found_job *out);
bool queue_job_has_expired(const vel_queue *q, const found_job *job);
/* Read a document that has not expired. */
vel_status queue_read_id(vel_queue *q, job_bytes id, found_job *out);
/* Follow the link between a job and its lease document, which must have the same token. */
vel_status queue_read_link(vel_queue *q, const job_view *from, job_field link, found_job *out);
#define LEASE_ID_SIZE 64u
/* The id that the lease document of a claim would have. It is stored in `bytes`. */
job_bytes lease_id_of(job_bytes job_id, int64_t token, char bytes[LEASE_ID_SIZE]);

/* `added` is the size of the caller's fields. */
void queue_change_open(const vel_queue *q, job_change *x, size_t added);
/* Make *w the write of a change. Its id and then its body are appended to *bytes. */
vel_status queue_write(vel_queue *q, job_bytes id, const job_change *x, vel_buffer *bytes,
                       vel_write *w);

#endif
