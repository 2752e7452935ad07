/* connection.h: the parts of the server that its files share, and the functions for one connection.
 *
 * Threads: the server's own thread uses all of it. Others use only what is marked as atomic.
 */
#ifndef VEL_CONNECTION_H
#define VEL_CONNECTION_H

#include "serve/poller.h"
#include "serve/server.h"

#include <sys/types.h>

#define RECEIVE_BYTES ((size_t)64 << 10)   /* received at a time */

typedef struct vel_mail vel_mail;

typedef enum {
    STAGE_NEW,      /* it has not greeted yet */
    STAGE_GREETED,  /* its greeting is being answered */
    STAGE_OPEN,
    STAGE_ENDING,   /* it gets what it is owed, and no more is taken from it */
    STAGE_SHUT      /* it has it all; what it still sends is read and dropped, until it closes */
} connection_stage;

typedef struct {
    int fd;                /* -1: the place is free; written under fork_lock */
    uint32_t generation;         /* how many connections had the place before */
    uint8_t stage;
    bool awaited;          /* something is expected of it since `since` */
    uint32_t watched;      /* POLLER_* */
    uint32_t open;         /* its requests in lanes */
    frame_reader reader;
    size_t held;           /* bytes that the reader holds, as counted in the server */
    vel_buffer in;         /* received, but not taken, since it may not have more open */
    size_t taken;          /* bytes of `in` */
    vel_buffer out;
    size_t sent;           /* bytes of `out` */
    int64_t since;         /* monotone, ns: its last progress */
    vel_mail *mail;        /* its mailbox, or that of who had the place before; NULL: none */
} vel_connection;

struct vel_server {
    vel_handler *handler;
    pid_t pid;                        /* of the process that serves */
    vel_poller *poller;
    int sockets[SERVER_SOCKETS_MAX];  /* listening; -1: closed */
    uint32_t socket_count;
    vel_buffer refusals[REFUSALS];
    vel_connection *slots;           /* [CONNECTIONS_MAX] */
    vel_mark *marks;                  /* likewise, the caller's; NULL: nobody asks for them */
    uint32_t slot_count;             /* that were ever used; atomic */
    uint32_t connection_count;        /* atomic */
    uint32_t awaited_count;           /* of them */
    uint32_t mail_count;
    uint32_t stopping, stopped;       /* atomic */
    int64_t stall_timeout;                 /* ns */
    int64_t stop_by;                  /* monotone, ns; 0: it is not stopping yet */
    int64_t accept_again;             /* monotone, ns; 0: it is accepting */
    size_t held;                      /* bytes of requests that came and are not answered */
    uint64_t requests, refused;       /* atomic */
    vel_job_queue slow, synced, calls, control, done;
    pthread_t thread, syncer, slow_threads[4];
    uint32_t slow_count;
    bool syncs;                       /* there is a syncer */
    struct vel_server *next;          /* for forks (server_fork.c) */
    uint8_t buffer[RECEIVE_BYTES];
};

/* The place's key in the poller. Listening sockets come first. */
VEL_INLINE uint32_t key_of(const vel_server *s, const vel_connection *c) {
    return s->socket_count + (uint32_t)(c - s->slots);
}

/* Begin a connection. c->fd is the socket that was accepted. */
void connection_begin(vel_server *s, vel_connection *c);
/* Do what an event of the poller asks for. */
void connection_serve(vel_server *s, vel_connection *c, uint32_t what);
/* Send an answer that comes from a lane. The function frees the job. */
void connection_reply(vel_server *s, vel_connection *c, vel_job *job);
/* Called repeatedly while the server stops. Once every request that was begun has its reply, send
 * the stop notice and close. Clients take the notice as proof that their unanswered requests had no
 * effect, and resend them: it must never come earlier. */
void connection_stop(vel_server *s, vel_connection *c);
/* End it when it has made no progress for too long. */
void connection_check_time(vel_server *s, vel_connection *c, int64_t now);
void connection_end(vel_server *s, vel_connection *c);

/* The mark of a place, or NULL. */
VEL_INLINE vel_mark *mark_of(const vel_server *s, uint32_t slot) {
    return s->marks ? &s->marks[slot] : NULL;
}

/* workers.c: the threads of the lanes `slow` and `synced`. */
vel_status workers_start(vel_server *s);
void workers_stop(vel_server *s);
/* Send a job back to the server's thread. Any thread. */
void server_done(vel_server *s, vel_job *job);

/* mail.c: mailboxes, one for each connection that wants one. */
void mail_open(vel_server *s, vel_connection *c, uint32_t request);
/* Take no more requests. Returns at once. */
void mail_end(vel_mail *m);
/* Whether it has ended, and owes nothing. */
bool mail_has_ended(const vel_mail *m);
/* A lane has given an answer back. */
void mail_replied(vel_mail *m);
/* Wait until it has ended, and free it. */
void mail_free(vel_server *s, vel_connection *c);

/* server_fork.c: a fork of the process closes the sockets that it inherits. Else clients would wait
 * for the fork's end. */
void fork_lock(void);
void fork_unlock(void);
void fork_add(vel_server *s);
void fork_remove(vel_server *s);

#endif
