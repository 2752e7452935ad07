/* connection.h: the state shared by the server's files, and the functions on one connection.
 *
 * Threads: the server thread uses all of it. Other threads use only the fields marked as atomic.
 */
#ifndef VEL_CONNECTION_H
#define VEL_CONNECTION_H

#include "serve/deferred.h"
#include "serve/poller.h"
#include "serve/queue_handler.h"
#include "serve/server.h"
#include "serve/transaction.h"

#include <sys/types.h>

#define RECEIVE_BYTES ((size_t)64 << 10)   /* per recv call */
#define POOL_THREADS_MAX 4u
#define WRITE_POOLS 4u

typedef struct vel_mail vel_mail;

typedef enum {
    STAGE_NEW,        /* no handshake received yet */
    STAGE_HANDSHAKE,  /* its handshake is being answered */
    STAGE_OPEN,
    STAGE_ENDING,     /* pending replies are sent, but no more requests are accepted */
    STAGE_SHUT        /* all replies are sent; input is discarded until the client closes */
} connection_stage;

typedef struct {
    int fd;                /* -1: the slot is free; written under fork_lock */
    uint32_t generation;   /* how many connections have used the slot before */
    uint8_t stage;
    uint8_t checked;       /* CHECK_* */
    bool timer_armed;      /* the stall timer is running, from `since` */
    uint32_t watched;      /* POLLER_* */
    uint32_t open;         /* its requests in job queues */
    frame_reader reader;
    size_t held;           /* bytes buffered in `reader`, as counted in the server's `held` */
    vel_buffer in;         /* received, but not processed because of backpressure */
    size_t taken;          /* bytes of `in` already processed */
    vel_buffer out;
    size_t sent;           /* bytes of `out` already sent */
    int64_t since;         /* monotonic ns: its last progress */
    vel_job *parked;       /* its wait for jobs, until the reply is sent; NULL: none */
    vel_mail *mail;        /* its mailbox, or that of the slot's previous connection; NULL: none */
    deferred_requests deferred;  /* those that went to its `writes` queue */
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
    int sockets[SERVER_SOCKETS_MAX];  /* listening; -1: closed */
    uint32_t socket_count;
    vel_buffer refusals[REFUSALS];
    vel_connection *slots;            /* [CONNECTIONS_MAX] */
    vel_mark *marks;                  /* [CONNECTIONS_MAX], owned by the caller; NULL: not used */
    uint32_t slot_count;              /* slots ever used; atomic */
    uint32_t connection_count;        /* atomic */
    uint32_t timer_count;             /* connections whose stall timer is running */
    uint32_t mail_count;
    uint32_t stopping, stopped;       /* atomic */
    int64_t stall_timeout;            /* ns */
    int64_t stop_by;                  /* monotonic ns; 0: not stopping yet */
    int64_t accept_again;             /* monotonic ns; 0: accepting */
    size_t held;                      /* bytes of requests received and not yet answered */
    uint64_t requests, refused;       /* atomic */
    worker_pool reads, waits, synced;
    worker_pool writes[WRITE_POOLS];  /* one thread each; a connection always uses the same */
    uint32_t waits_pending;           /* atomic: unfinished jobs of `waits` */
    vel_job_queue calls, control, done;
    pthread_t thread;
    struct vel_server *next;          /* for forks (server_fork.c) */
    uint8_t buffer[RECEIVE_BYTES];
};

/* The slot's key in the poller. Listening sockets come first. */
VEL_INLINE uint32_t key_of(const vel_server *s, const vel_connection *c) {
    return s->socket_count + (uint32_t)(c - s->slots);
}

/* Whether Python must check a fast path request of this kind. checked: CHECK_*. For a FRAME_CALL,
 * server_handle also declines writes that Python must check. */
VEL_INLINE bool needs_check(uint8_t checked, uint8_t kind) {
    return checked & (kind == FRAME_READ || kind == FRAME_CALL ? CHECK_READS : CHECK_WRITES);
}

/* Pass a request to handle_request, handle_transaction, handle_queue or handle_query. */
VEL_INLINE vel_status server_handle(vel_server *s, const vel_message *m, uint8_t checked,
                                    call_mode mode, vel_buffer *out, handler_result *result,
                                    query_timing *timing, vel_error *error) {
    timing->start = 0;
    result->reads = m->kind == FRAME_READ;
    if (m->kind != FRAME_CALL)
        return handle_request(s->handler, m->kind, m->payload, m->size, mode, out, result, error);
    transaction_request request;
    if (transaction_request_read(m->payload, m->size, &request)) {
        result->applied = false;
        if (request.call == TRANSACTION_COMMIT && checked & CHECK_WRITES) return VEL_MISMATCH;
        return handle_transaction(s->handler, &request, mode, out, result, error);
    }
    queue_request call;
    if (queue_request_read(m->payload, m->size, &call)) {
        result->applied = false;
        if (queue_request_writes(&call) && checked & CHECK_WRITES) return VEL_MISMATCH;
        return handle_queue(s->handler, &call, mode, out, result, error);
    }
    return handle_query(s->statements, m->payload, m->size, mode, checked & CHECK_WRITES, out,
                        result, timing);
}

/* Begin a connection. c->fd is the socket that was accepted. */
void connection_begin(vel_server *s, vel_connection *c);
/* Handle a poller event. */
void connection_serve(vel_server *s, vel_connection *c, uint32_t what);
/* Send the reply of a finished job, and free the job. */
void connection_reply(vel_server *s, vel_connection *c, vel_job *job);
/* Called repeatedly while the server stops. Once every request that was begun has its reply, send
 * the stop notice and close. Clients take the notice as proof that their unanswered requests had no
 * effect, and resend them: it must never come earlier. */
void connection_stop(vel_server *s, vel_connection *c);
/* Close the connection if it has made no progress for too long. */
void connection_check_time(vel_server *s, vel_connection *c, int64_t now);
void connection_end(vel_server *s, vel_connection *c);

/* The request mark of a slot, or NULL. */
VEL_INLINE vel_mark *mark_of(const vel_server *s, uint32_t slot) {
    return s->marks ? &s->marks[slot] : NULL;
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
