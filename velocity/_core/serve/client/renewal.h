/* renewal.h: renews the leases of one queue's jobs without the GIL, so that a task may hold it.
 *
 * One thread calls renewer_run. It renews each lease after a third of its length, together with
 * those that are nearly due: in an engine of this process, or over a connection of its own. If it
 * has neither, or that fails, it returns the batch to its caller.
 *
 * Threads: any may call the other functions. They hold the lock only briefly. Times are in ns, on
 * the renewer's clock: clock_steady_ns, unless a test has advanced it.
 */
#ifndef VEL_RENEWAL_H
#define VEL_RENEWAL_H

#include "db/engine.h"
#include "serve/client/exchange.h"

#define RENEWALS_MAX 1024u  /* of a batch, whose reply must fit in one packet */

typedef struct {
    const uint8_t *id;    /* borrowed */
    uint32_t id_size;
    int64_t token, length;
    int64_t valid_until;  /* atomic: it lasts at least this long; 0: it is lost */
    int64_t is_shared;    /* atomic: another process may settle its job */
    int64_t *mirror;      /* atomic: also gets valid_until after each renewal; or NULL */
    int64_t renew_at;
    size_t position;      /* in the heap, plus 1; 0: not in it */
    size_t slot;          /* in the batch, likewise */
} vel_lease;

typedef struct {
    pthread_mutex_t lock;
    pthread_cond_t wake, entered;
    vel_lease **heap;     /* by renew_at */
    size_t count, capacity;
    /* The leases that are being renewed. Their holders may free them at any time. */
    vel_lease *batch[RENEWALS_MAX];  /* NULL if it has been removed */
    uint32_t batch_size;
    vel_buffer copies;    /* of each, an encoded list of its id, token and length */
    int64_t begun;
    int64_t wake_at;      /* when the thread examines the heap next */
    int64_t ahead;        /* atomic: its clock minus clock_steady_ns */
    bool running, stopped;
} vel_renewer;

/* Where renewals go: a collection, or else a socket, or else nowhere. */
typedef struct {
    vel_engine *e;
    vel_collection *c;
    const char *name;     /* of the collection, as in vel_write */
    client_socket socket; /* its fd is -1 if there is none */
    int timeout_ms;       /* for a reply */
    uint32_t request;     /* the id of the last request on it */
    const uint8_t *head;  /* the payload of a renewal, up to its arguments */
    size_t head_size;
} renewal_target;

void renewer_open(vel_renewer *r);
/* Requires: it has no leases, and renewer_run has returned. */
void renewer_close(vel_renewer *r);

VEL_INLINE int64_t renewer_now(const vel_renewer *r) {
    return clock_steady_ns() + atomic_get_relaxed(&r->ahead);
}
/* For tests: advance the renewer's clock. */
void renewer_advance(vel_renewer *r, int64_t ns);

/* Begin to renew a lease that was granted at or after `granted`. VEL_OK or VEL_E_NOMEM. */
vel_status renewer_add(vel_renewer *r, vel_lease *lease, int64_t granted);
/* Idempotent. Returns whether the lease was being renewed. */
bool renewer_remove(vel_renewer *r, vel_lease *lease);
/* Set the lease's mirror, and write to it. NULL removes it. */
void renewer_mirror(vel_renewer *r, vel_lease *lease, int64_t *mirror);

/* Renew leases. Returns false once the renewer is stopped. Returns true if the caller must renew
 * r->copies, close the socket, and call renewer_finish. Without the GIL. */
bool renewer_run(vel_renewer *r, renewal_target *target);
/* `held` has TAG_TRUE for each lease that was renewed. If it is NULL, all are retried soon. */
void renewer_finish(vel_renewer *r, const uint8_t *held);
/* Mark the leases that are not shared as lost, copy them to r->copies, and return their number.
 * Only for the thread, after renewer_run. */
uint32_t renewer_give_up(vel_renewer *r);
/* Wait until renewer_run has been called, or the renewer is stopped. Without the GIL. */
void renewer_wait_running(vel_renewer *r);
void renewer_stop(vel_renewer *r);

#endif
