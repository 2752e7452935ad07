/* queue_state.h: what the engine keeps in memory about a collection that is used as a queue.
 *
 * Any write can change a queue: an expiry, a delete by the application, or a client of an earlier
 * release. So the write path records what has to be examined (write/queue_notes.h), and the queue's
 * upkeep does that (queue/upkeep.h). A sweep over all keys replaces the notes that were lost.
 *
 * Threads: commit_lock, which guards all fields.
 */
#ifndef VEL_QUEUE_STATE_H
#define VEL_QUEUE_STATE_H

#include "db/job_fields.h"

#define UNSET (-1)  /* a setting that is not stored, or an argument that selects the stored one */
#define KEEP_FOREVER INT64_MAX

/* A summary of the documents that are not jobs. Times and durations are in ns. */
typedef struct {
    int64_t lease, max_attempts, backoff;  /* or UNSET */
    int64_t time_limit;                    /* 0: none */
    int64_t keep, keep_dead, key_limit;
    bool all_paused, any_paused;
    int64_t lease_due, schedule_due;       /* the earliest of each; INT64_MAX: none */
} queue_rules;

/* A key as it is in the index, or the id of a document. */
typedef struct {
    enum { NOTE_KEY, NOTE_ID } kind;
    const uint8_t *bytes;
    size_t size;
} queue_note;

typedef struct {
    job_names names;
    queue_rules rules;
    bool has_rules;          /* `rules` is current */
    bool has_notes;          /* also read without the lock (relaxed) */
    bool reads_ahead;        /* a thread is in read_ahead; cleared without the lock (relaxed) */
    uint8_t sweeps;          /* passes over all keys that remain, including the current one */
    uint32_t cold_claims;    /* widens the read-ahead */
    uint32_t claims;         /* paces the sweep */
    const void *key_index;   /* whose changes are noted, or NULL */
    const void *slot_index;  /* likewise */
    vel_buffer notes;        /* a stack: the bytes, then a u32 of twice their size plus the kind */
    vel_buffer swept;        /* the last key of the current pass */
} queue_state;

/* NULL is allowed. */
void queue_state_free(queue_state *s);
/* Have every key examined after this moment. */
VEL_INLINE void queue_request_sweep(queue_state *s) { s->sweeps = s->swept.size ? 2 : 1; }

void queue_note_push(queue_state *s, queue_note note);
/* These two require has_notes. The result is valid until the next push or pop. */
queue_note queue_note_top(const queue_state *s);
void queue_note_pop(queue_state *s);
/* Keep only the notes of keys, with the lowest on top. VEL_OK or VEL_E_NOMEM. */
vel_status queue_notes_sort(queue_state *s);

#endif
