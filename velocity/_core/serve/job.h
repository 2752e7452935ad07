/* job.h: a job is a request that the server thread does not answer itself. Jobs wait in job queues.
 *
 * Thread-safe, but only one thread at a time uses a job.
 */
#ifndef VEL_JOB_H
#define VEL_JOB_H

#include "serve/handlers/query_handler.h"
#include "serve/transport/tls.h"

#define ORIGIN_SIZE 64u

/* What a job of a connection's handshake carries. The job owns all of it. */
typedef struct {
    char origin[ORIGIN_SIZE];  /* describes the client, for log output */
    bool secured;              /* its listener requires TLS */
    bool wants_relay;          /* from Python, which will terminate TLS itself */
    bool relayed;              /* the connection's socket leads to `relay` */
    vel_buffer names;          /* from tls_peer_names */
    int socket, relay;         /* for Python to take (server.h), or -1 */
    vel_tls *tls;              /* from or to Python, or NULL */
} vel_arrival;

typedef struct vel_job {
    struct vel_job *next;
    uint32_t slot, generation;  /* identify the connection */
    uint32_t request;
    uint8_t kind;          /* of the request; once answered, of the reply (0: no reply) */
    const vel_roles *roles;  /* of the connection; FRAME_WELCOME sets them */
    vel_arrival *arrival;  /* NULL unless it is part of a handshake */
    bool is_burst;
    bool resumes;          /* its remaining members wait until the client has read its replies */
    struct vel_job *members;  /* owned: the requests of a burst that Python has not taken */
    const char *fault;     /* if set, why the connection must be closed instead; static */
    struct vel_mail *mail; /* the mailbox that delivered it, or NULL */
    bool deferred;         /* it is counted in the connection's `deferred` */
    bool synced;           /* the reply is ready and waits for a sync */
    uint64_t seq;          /* the sequence number that must be durable */
    query_timing timing;   /* of a call that the core has executed */
    int64_t slow_ns;       /* its duration if Python must log it as a slow query, else 0 */
    bool waits;            /* it is a wait for jobs, which Python has authorized (parked.c) */
    vel_waiter waiter;     /* while it is parked */
    struct vel_server *server;  /* likewise */
    struct vel_job *end;   /* owned: the request to end this wait, allocated with it */
    struct vel_job *ended; /* in such a request: the wait */
    uint32_t references;   /* atomic: 1, and another while `end` is in a queue */
    size_t held;           /* bytes of the request, as counted in the server's `held` */
    vel_buffer payload;
    vel_buffer reply;
} vel_job;

/* Create a job with a copy of the payload. Returns NULL if out of memory. */
vel_job *job_new(uint32_t request, uint8_t kind, const void *payload, size_t size);
/* Release a reference, and free the job with the last one. */
void job_free(vel_job *job);

typedef struct {
    pthread_mutex_t lock;
    pthread_cond_t wake;
    vel_job *first, *last;
    uint32_t waiting;      /* threads */
    uint32_t count;        /* jobs */
    bool ended;
} vel_job_queue;

void job_queue_open(vel_job_queue *l);
/* Free a queue and its remaining jobs. Requires: no thread is waiting. */
void job_queue_close(vel_job_queue *l);
void job_queue_put(vel_job_queue *l, vel_job *job);
/* Take the oldest job, or all jobs as a list. Waits at most ns, or indefinitely if ns is negative.
 * Returns NULL on timeout, or if the queue is empty and has ended. */
vel_job *job_queue_take(vel_job_queue *l, int64_t ns, bool all);
/* Whether a new job would find no idle thread. */
bool job_queue_is_backlogged(vel_job_queue *l);
/* End a queue: no thread blocks on it any more. Its remaining jobs can still be taken. */
void job_queue_end(vel_job_queue *l);

#endif
