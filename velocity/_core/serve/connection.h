/* connection.h: the state shared by the server's files, and the functions on one connection.
 *
 * Threads: the server thread uses all of it. Other threads use only the fields marked as atomic.
 */
#ifndef VEL_CONNECTION_H
#define VEL_CONNECTION_H

#include "platform/poller.h"
#include "serve/deferred.h"
#include "serve/handlers/queue_handler.h"
#include "serve/handlers/transaction.h"
#include "serve/server.h"
#include "serve/transport/output.h"

#include <sys/types.h>

#define SECOND ((int64_t)1000000000)
#define RECEIVE_BYTES ((size_t)64 << 10)   /* per recv call */
#define POOL_THREADS_MAX 4u
#define WRITE_POOLS 4u

typedef struct vel_mail vel_mail;

typedef enum {
    STAGE_NEW,        /* no handshake received yet */
    STAGE_SECURING,   /* before that, Python is providing its TLS filter or relay */
    STAGE_HANDSHAKE,  /* its handshake is being answered */
    STAGE_OPEN,
    STAGE_ENDING,     /* pending replies are sent, but no more requests are accepted */
    STAGE_SHUT,       /* all replies are sent; input is discarded until the client closes */
    STAGE_GONE        /* it must be closed without any further I/O */
} connection_stage;

typedef struct {
    vel_job *next, **tail;  /* the burst that is being collected, or NULL; the end of its members */
    size_t bytes;           /* of their payloads */
    bool running;           /* Python has the previous one */
    vel_job *paused;        /* or has returned it, to be resumed; NULL: no */
} burst_state;

typedef struct {
    int fd;                /* -1: the slot is free; written under fork_lock */
    uint32_t generation;   /* atomic: how many connections have used the slot before */
    vel_mail *mail;        /* its mailbox, or that of the slot's previous connection; NULL: none */
    /* The rest is zero in a free slot. */
    uint8_t stage;
    bool secured;          /* by `tls`, or by a relay */
    bool admitted;         /* it has been sent a WELCOME */
    bool pipelined;        /* the client has had several requests in flight */
    bool multiplexed;      /* it has announced that to a node */
    bool notified;         /* the stop notice is in `out` */
    bool timer_armed;      /* the stall timer is running, from `since` */
    uint32_t watched;      /* POLLER_* */
    uint32_t open;         /* its requests in job queues */
    frame_reader reader;
    size_t held;           /* bytes buffered in `reader`, as counted in the server's `held` */
    vel_buffer in;         /* received, but not processed because of backpressure */
    size_t taken;          /* bytes of `in` already processed */
    vel_output out;
    vel_tls *tls;          /* NULL: none */
    const vel_roles *roles;
    int64_t since;         /* monotonic ns: its last progress */
    vel_job *parked;       /* its wait for jobs, until the reply is sent; NULL: none */
    deferred_requests deferred;  /* those that went to its `writes` queue */
    burst_state burst;
    char origin[ORIGIN_SIZE];
} vel_connection;

/* A job queue, and the threads of the core that serve it. */
typedef struct {
    vel_server *server;
    vel_job_queue queue;
    pthread_t threads[POOL_THREADS_MAX];
    uint32_t count;
} worker_pool;

struct vel_server {
    vel_handler *handler;
    vel_statements *statements;
    pid_t pid;                        /* of the serving process */
    vel_poller *poller;
    server_options options;
    vel_connection *slots;            /* [slots_max] */
    uint32_t slots_max;
    uint32_t slot_count;              /* slots ever used; atomic */
    uint32_t connection_count;        /* atomic */
    uint32_t handshakes;              /* connections that are not admitted */
    uint32_t timer_count;             /* connections whose stall timer is running */
    uint32_t mail_count;
    uint32_t stopping, stopped;       /* atomic */
    int64_t stop_by;                  /* monotonic ns; 0: not stopping yet */
    int64_t accept_again;             /* monotonic ns; 0: accepting */
    bool crowded;                     /* it is paused only until a handshake ends */
    size_t held;                      /* bytes of requests received and not yet answered */
    uint64_t requests, refused;       /* atomic */
    worker_pool reads, waits, synced;
    worker_pool writes[WRITE_POOLS];  /* one thread each; a connection always uses the same */
    uint32_t waits_pending;           /* atomic: unfinished jobs of `waits` */
    vel_job_queue calls, control, done;
    pthread_t thread;
    struct vel_server *next;          /* for forks (server_fork.c) */
    vel_buffer decrypted;             /* from `buffer` */
    uint8_t buffer[RECEIVE_BYTES];
};

VEL_INLINE uint32_t slot_of(const vel_server *s, const vel_connection *c) {
    return (uint32_t)(c - s->slots);
}

/* The slot's key in the poller. Listening sockets come first. */
VEL_INLINE uint32_t key_of(const vel_server *s, const vel_connection *c) {
    return s->options.socket_count + slot_of(s, c);
}

/* Pass a request to handle_request, handle_transaction, handle_queue or handle_query. */
VEL_INLINE vel_status server_handle(vel_server *s, const vel_message *m, const vel_roles *roles,
                                    call_mode mode, vel_buffer *out, handler_result *result,
                                    query_timing *timing, vel_error *error) {
    timing->start = 0;
    result->reads = m->kind == FRAME_READ;
    if (m->kind != FRAME_CALL)
        return handle_request(s->handler, roles, m->kind, m->payload, m->size, mode, out, result,
                              error);
    transaction_request request;
    if (transaction_request_read(m->payload, m->size, &request)) {
        result->applied = false;
        return handle_transaction(s->handler, roles, &request, mode, out, result, error);
    }
    queue_request call;
    if (queue_request_read(m->payload, m->size, &call)) {
        result->applied = false;
        return handle_queue(s->handler, roles, &call, mode, out, result, error);
    }
    return handle_query(s->statements, m->payload, m->size, mode, roles, out, result, timing);
}

/* Begin a connection. The caller has set `fd`, `origin` and `secured`. */
void connection_begin(vel_server *s, vel_connection *c);
/* Handle a poller event. */
void connection_serve(vel_server *s, vel_connection *c, uint32_t what);
/* Count a job as an open request of the connection. */
void connection_adopt(vel_server *s, vel_connection *c, vel_job *job);
/* Buffer the reply of a finished job, and free the job. Call connection_advance afterwards. */
void connection_reply(vel_server *s, vel_connection *c, vel_job *job);
/* After any change: send output, process buffered input and update the poller. */
void connection_advance(vel_server *s, vel_connection *c);
/* Called repeatedly while the server stops. Once every request that was begun has its reply, send
 * the stop notice and close. Clients take the notice as proof that their unanswered requests had no
 * effect, and resend them: it must never come earlier. A multiplexed connection instead gets it at
 * once, and as the reply to each later request, until the client closes. */
void connection_stop(vel_server *s, vel_connection *c);
/* Close the connection if it has made no progress for too long. */
void connection_check_time(vel_server *s, vel_connection *c, int64_t now);
/* Count and log that the connection is about to be closed. */
void connection_warn(vel_server *s, const vel_connection *c, const char *cause);
void connection_end(vel_server *s, vel_connection *c);

/* Log a warning through Python, which limits their rate. */
void server_warn(vel_server *s, const char *event, const char *cause);

/* accept.c: the listening sockets. */
/* Accept the connections that wait at a listener, or pause if a limit is reached. */
void accept_all(vel_server *s, uint32_t listener);
/* End a pause, if it is due. */
void accept_resume(vel_server *s);
/* Replace a new connection's socket with one of a socket pair. The arrival gets the other two. */
bool accept_relay(vel_server *s, vel_connection *c, vel_arrival *to);

/* handshake.c. The first two return false if a resource is exhausted. */
/* Request TLS for a new connection. Python has the certificates, and reloads them. */
bool handshake_secure(vel_server *s, vel_connection *c);
/* Handle the first message: a FRAME_HELLO or a FRAME_PEER. */
bool handshake_receive(vel_server *s, vel_connection *c, const vel_message *m);
/* Continue with the job that Python has returned for either. */
void handshake_continue(vel_server *s, vel_connection *c, vel_job *job);

/* burst.c. */
/* Add a request to the next burst. Returns false if out of memory. */
bool burst_add(vel_server *s, vel_connection *c, vel_job *job);
/* Pass the oldest burst to Python, unless one is running or the client must read replies first. */
void burst_submit(vel_server *s, vel_connection *c);
/* Take back a burst from Python. */
void burst_return(vel_server *s, vel_connection *c, vel_job *burst);
/* Free a burst with its remaining members. Accepts NULL. */
void burst_free(vel_server *s, vel_job *burst);

/* The request mark of a slot, or NULL. */
VEL_INLINE vel_mark *mark_of(const vel_server *s, uint32_t slot) {
    return s->options.marks ? &s->options.marks[slot] : NULL;
}

/* workers.c: the worker pools. */
vel_status workers_start(vel_server *s);
void workers_stop(vel_server *s);
/* Execute a job, with the reply in job->reply. Returns as server_handle does. Any thread. Requires:
 * engine_enter. */
vel_status job_execute(vel_server *s, vel_job *job, handler_result *result, vel_error *error);
/* Complete a job that has been executed and synced: set the kind of its reply, and count it.
 * Returns the queue to put it in. Any thread. */
vel_job_queue *job_complete(vel_server *s, vel_job *job);

/* parked.c: waits for the jobs of a queue, which use no thread. A connection has at most one. */
/* Park a wait. Its job arrives in the `done` queue when it ends. */
void parked_begin(vel_server *s, vel_connection *c, vel_job *job);
/* Request the end of the connection's wait, if it has one. */
void parked_end(vel_server *s, vel_connection *c);
/* The thread of the `waits` pool. There must be only one, so that a wait begins before it ends. */
void *parked_main(void *context);

/* mail.c: mailboxes, one for each connection that requests one. */
void mail_open(vel_server *s, vel_connection *c, uint32_t request);
/* Accept no more requests. Does not wait. */
void mail_end(vel_mail *m);
/* Whether its thread has exited and no reply is pending. */
bool mail_has_ended(const vel_mail *m);
/* A job from this mailbox has finished. */
void mail_replied(vel_mail *m);
/* Wait until the mailbox's thread has exited, and free the mailbox. */
void mail_free(vel_server *s, vel_connection *c);

/* server_fork.c: a forked child closes the sockets that it inherits. Otherwise clients would wait
 * for the child to exit. */
void fork_lock(void);
void fork_unlock(void);
void fork_add(vel_server *s);
void fork_remove(vel_server *s);

#endif
