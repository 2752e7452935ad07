/* renewal.h: renews the leases of one queue's jobs without the GIL, so that a task may hold it.
 *
 * One thread calls renewer_run. It renews each lease after a third of its length: in an engine of
 * this process, or over a connection of its own. If it has neither, or that fails, it returns the
 * lease to its caller.
 *
 * Threads: any may call the other functions. They hold the lock only briefly. Times are in ns, on
 * the renewer's clock: clock_steady_ns, unless a test has advanced it.
 */
#ifndef VEL_RENEWAL_H
#define VEL_RENEWAL_H

#include "db/engine.h"
#include "serve/exchange.h"

typedef struct {
    const uint8_t *id;    /* borrowed */
    uint32_t id_size;
    int64_t token, length;
    int64_t valid_until;  /* atomic: it lasts at least this long; 0: it is lost */
    int64_t is_shared;    /* atomic: another process may settle its job */
    int64_t renew_at;
    size_t position;      /* in the heap, plus 1; 0: not in it */
} vel_lease;

/* A copy of a lease that is being renewed. Its holder may free the original at any time. */
typedef struct {
    uint8_t id[ID_SIZE_MAX];
    uint32_t id_size;
    int64_t token, length, begun;
} lease_copy;

typedef struct {
    pthread_mutex_t lock;
    pthread_cond_t wake, entered;
    vel_lease **heap;     /* by renew_at */
    size_t count, capacity;
    vel_lease *current;   /* the original of `copy`; NULL if it has been removed */
    lease_copy copy;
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

typedef enum { RENEWAL_DONE, RENEWAL_LOST, RENEWAL_FAILED } renewal_outcome;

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

/* Renew leases. Returns false once the renewer is stopped. Returns true if the caller must renew
 * r->copy, close the socket, and call renewer_finish. Without the GIL. */
bool renewer_run(vel_renewer *r, renewal_target *target);
void renewer_finish(vel_renewer *r, renewal_outcome outcome);
/* Mark the next lease that is not shared as lost, and copy it to r->copy. Returns false if none is
 * left. Only for the thread, after renewer_run. */
bool renewer_give_up(vel_renewer *r);
/* Wait until renewer_run has been called, or the renewer is stopped. Without the GIL. */
void renewer_wait_running(vel_renewer *r);
void renewer_stop(vel_renewer *r);

#endif
