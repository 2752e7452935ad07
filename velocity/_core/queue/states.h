/* states.h: the state machine of a job. See docs/internals/queue.md.
 *
 * Each function computes the next document from the current one, the queue's rules and a time. None
 * reads a clock, a random number or another document. Times and durations are in ns.
 * py/api/queue/transitions.py has the same rules.
 *
 * Threads: commit_lock, for the names.
 */
#ifndef VEL_QUEUE_STATES_H
#define VEL_QUEUE_STATES_H

#include "db/queue_state.h"
#include "value/record.h"

#define WORKER_SIZE_MAX 255u  /* bytes */

typedef struct { const uint8_t *at; size_t size; } job_bytes;

/* The values are sent between processes. Those before EVENT_CANCEL require the claim's token. */
typedef enum {
    EVENT_DONE, EVENT_RETRY, EVENT_FAIL, EVENT_RELEASE, EVENT_RETURN, EVENT_EXTEND, EVENT_RENEW,
    EVENT_UNCLAIM, EVENT_CANCEL, EVENT_CANCEL_RUNNING, EVENT_REVIVE, EVENT_PUT, EVENT_REPLACE,
    EVENT_CHANGE  /* only in old Raft entries: its fields determine the event */
} job_event_kind;

typedef struct {
    job_event_kind kind;
    /* The time to keep a done job, a lease, or a delay. A retry with UNSET backs off. For
     * EVENT_RETURN, unless it is 0: after this many uncounted claims, the lease ends instead. */
    int64_t duration;
    /* Of a retry, unless one is stored. For EVENT_EXTEND, unless it is 0: a new time limit from
     * now, which the event sets instead of a lease. */
    int64_t backoff;
    int64_t at, ttl;  /* of a put; 0: none */
} job_event;

typedef struct {
    int64_t lease, max_attempts;  /* or UNSET; max_attempts 0: no limit */
    int64_t token;
    job_bytes worker;  /* UTF-8; empty in a Raft entry for a client of 0.2.0 */
} job_claim;

/* A write of one document. */
typedef struct {
    queue_state *state;
    vel_names *names;
    int64_t now;
    enum { CHANGE_NONE, CHANGE_MERGE, CHANGE_PUT, CHANGE_DELETE } kind;
    bool is_tight;   /* memory is full: the end of an attempt must not leave the job larger */
    bool has_old_rules;  /* queue_has_old_rules */
    const job_view *stripped;  /* replace this job, and keep only the fields of its put; or NULL */
    bool keeps_expiry, failed;
    int64_t expiry;
    job_bytes base;  /* a body; may be empty */
    size_t size;
    uint8_t fields[ID_SIZE_MAX + 256];  /* a body, which overrides `base` */
} job_change;

void change_open(job_change *x, queue_state *state, vel_names *names, int64_t now);
/* Append the body that it writes. */
vel_status change_body(const job_change *x, vel_buffer *out);

/* The delay after a failed attempt, which doubles up to a limit. `seed` determines the jitter. */
int64_t backoff_delay(int64_t first, int64_t attempts, uint64_t seed);
/* Replace the UNSET parts of a claim. Returns false if its client cannot follow the rules. */
bool claim_complete(job_claim *claim, const queue_rules *rules);
/* The event that the fields of an EVENT_CHANGE stand for. `fields` may be NULL. */
job_event event_of_change(job_event change, const job_view *fields);

/* A new job, which is at position `offset` in its batch. */
void job_create(job_change *x, const job_event *put, job_bytes fields, size_t offset, bool blocked);
/* Turn a job_create into a change of the held job that it replaces. `scratch` must outlive it. */
vel_status job_defer(job_change *x, vel_buffer *scratch);
void job_block(job_change *x, const job_view *job);
void job_unblock(job_change *x, const job_view *job);
/* In place of job_unblock, if that cannot be stored and no call can report it. */
void job_reject_turn(job_change *x);
/* Claim a ready job, and return the fence. `lease_id` is empty unless it has a lease document. */
int64_t job_hold(job_change *x, const job_view *job, const job_claim *claim, job_bytes lease_id);
void lease_create(job_change *x, job_bytes job_id, const job_claim *claim);
/* A delayed job has fallen due, or a held job's lease has ended, at `due`. After its time limit, a
 * job waits for the stored backoff. It keeps its position, for job_unclaim. */
void job_promote(job_change *x, const job_view *job, int64_t due);
/* In place of that, if the replacement of the job cannot be stored. It stays in the dead job. */
void job_reject_next(job_change *x, int64_t due);
/* Apply an event before EVENT_EXTEND to a job that the caller holds. */
void job_settle(job_change *x, const job_view *job, const job_event *event, job_bytes fields);
/* Undo a claim whose lease has ended before its worker got the job, even if that has been promoted
 * since. The kind stays CHANGE_NONE if it cannot be undone. */
void job_unclaim(job_change *x, const job_view *job);
/* The new end of a lease that lasts until `end`. */
int64_t lease_prolonged(const job_view *job, const job_event *event, int64_t end, int64_t now);
/* Give a held job this much time from now, after which its lease cannot be renewed. */
void job_set_deadline(job_change *x, int64_t limit);
/* Set the end of a lease. With `slack`, in a job that has a lease document. */
void lease_set(job_change *x, int64_t end, bool slack);
/* Cancel or revive a job whose lease has not ended. The kind stays CHANGE_NONE if it cannot be. */
void job_control(job_change *x, const job_view *job, job_event_kind kind);

#endif
