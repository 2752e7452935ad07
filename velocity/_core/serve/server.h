/* server.h: serves an engine on sockets.
 *
 * One thread, the server thread, owns all sockets. It answers short document reads and writes
 * (handler.h) and prepared queries (query_handler.h) itself, and never waits for the GIL, the
 * disk or a lock other than a leaf_lock. Debug builds assert that. Other requests go to job queues:
 * - `reads` and `writes`: those that are long or must wait. Their threads do not use Python either.
 *   They are separate, so that writes that wait for commit_lock do not delay reads. Pipelined
 *   requests keep their order (deferred.h). A connection whose write is large, or waits for a
 *   write lock or a large batch, gets a thread of its own until it has caught up.
 * - `waits`: waits for the jobs of a queue, which begin and end under commit_lock (parked.c).
 * - `synced`: in sync_writes mode, replies that wait for a sync. Its thread syncs once for all that
 *   have accumulated (group commit).
 * - `calls`: requests that need Python. The Python layer gets them from server_take. A job of
 *   kind FRAME_RESULT is a slow query that the core has executed: Python logs it, and then calls
 *   server_done.
 * - `control`: likewise, for short requests that must not wait behind calls: handshakes and
 *   the events below.
 * - `done`: finished jobs from all of these. The server thread sends their replies.
 *
 * With the option `forwards`, the core executes nothing. The requests that a connection has sent go
 * to `calls` together, as a *burst*, and its next burst waits until that one is done. So requests
 * begin in their order, and one that blocks delays no other connection. Replies may come later.
 *
 * The server stops reading from a connection that has too many outstanding requests or does not
 * read its replies. It closes a connection that sends malformed data or stalls within a message.
 *
 * Threads: one thread calls server_open, server_join and server_free. Any may call the others.
 */
#ifndef VEL_SERVER_H
#define VEL_SERVER_H

#include "serve/handlers/handler.h"
#include "serve/job.h"
#include "serve/protocol/frame.h"
#include "write/request_mark.h"

#define SERVER_SOCKETS_MAX 16u
#define CONNECTIONS_MAX 10000u
#define HANDSHAKES_MAX 1024u
#define OUT_MAX ((size_t)1 << 20)  /* unsent bytes at which a connection's requests are paused */

/* Payloads of FRAME_ERROR for the errors that the server itself reports. */
typedef enum { REFUSE_STOPPING, REFUSE_WRONG, REFUSE_FULL, REFUSALS } server_refusal;

/* The memory that they refer to, and all roles, must outlast the server. */
typedef struct {
    int sockets[SERVER_SOCKETS_MAX];   /* listening; -1: closed */
    bool secured[SERVER_SOCKETS_MAX];  /* whether each requires TLS */
    uint32_t socket_count;
    bool forwards;            /* all requests go to Python */
    vel_buffer refusals[REFUSALS];
    int64_t stall_timeout;    /* ns for which a client may stall in a message or read no replies */
    int64_t handshake_timeout;  /* ns for TLS and the first message together */
    uint32_t handshakes_max;  /* connections that are not admitted yet; 1 to HANDSHAKES_MAX */
    /* Only for a shared directory: */
    vel_mark *marks;          /* [CONNECTIONS_MAX] */
    vel_buffer welcome;       /* the reply to every valid HELLO, with fewer than 126 fields */
} server_options;

typedef struct vel_server vel_server;

/* Serve on listening sockets. The server takes ownership of them, also on failure. Returns VEL_OK;
 * VEL_E_NOMEM; VEL_E_IO with *error. */
vel_status server_open(vel_handler *handler, vel_statements *statements,
                       const server_options *options, vel_server **out, vel_error *error);
/* Whether the connection of a job is still open. It is false before EVENT_ENDED is queued. */
bool server_is_connected(const vel_server *s, uint32_t slot, uint32_t generation);
/* Whether its client has closed it, which the server thread may not have noticed yet. */
bool server_has_hung_up(const vel_server *s, const vel_job *job);
/* Attribute this thread's writes to the request, until server_reply. */
void server_work_on(vel_server *s, const vel_job *job);

typedef enum { SERVER_CALLS, SERVER_CONTROL } server_queue;
/* The kinds of jobs that are not frames. None has a reply, and neither has a FRAME_PEER: its
 * connection leaves the server, with the arrival's `socket` and `tls`. */
enum {
    EVENT_ENDED = 128,  /* a connection has closed */
    EVENT_WARNING,      /* to be logged: the payload is the event, a newline and the cause */
    EVENT_ACCEPTED,     /* a connection needs `tls` or `wants_relay` */
    EVENT_RELAY,        /* follows `wants_relay`: it needs a relay from `socket` to `relay` */
    EVENT_BURST
};

/* Take a request, which the caller answers with server_reply. Waits at most ns, or indefinitely if
 * ns is negative. Returns NULL on timeout or if the server has stopped. Without the GIL. */
vel_job *server_take(vel_server *s, server_queue queue, int64_t ns);
/* Whether a new request in this queue would find no idle thread. */
bool server_is_backlogged(vel_server *s, server_queue queue);
/* Whether the server has stopped, so that server_take returns no more jobs. */
bool server_has_stopped(vel_server *s);
/* Answer a request. kind 0: send no reply, for a request that had no effect. The server takes
 * ownership of the job. The payload is copied. */
void server_reply(vel_server *s, vel_job *job, uint8_t kind, const void *payload, size_t size);
/* The same, but the reply may wait for server_flush or another reply, to share its write. */
void server_reply_later(vel_server *s, vel_job *job, uint8_t kind, const void *payload,
                        size_t size);
void server_flush(vel_server *s);
/* Return a job that has its reply to the server thread, which takes ownership of it. */
void server_done(vel_server *s, vel_job *job);
/* Return a wait for jobs (queue_request.h) to the server thread, which answers it when it ends. */
void server_park(vel_server *s, vel_job *job);
/* Like server_reply, for a request whose execution failed: reports that its outcome is unknown. */
void server_abandon(vel_server *s, vel_job *job);

typedef struct {
    uint64_t connections;      /* open */
    uint64_t requests;         /* since the server was opened */
    uint64_t refused;          /* connections closed for errors or stalls, likewise */
} server_counts;
void server_count(vel_server *s, server_counts *out);

/* In a forked child the next three functions do nothing. */

/* Accept no more connections, and discard requests that have not begun. The others may finish.
 * Returns at once. */
void server_stop(vel_server *s);
/* Wait until the server has stopped. Running requests and slow readers get a few seconds at most.
 * Without the GIL. */
void server_join(vel_server *s);
/* Requires: server_join has returned, and no thread is in server_take. */
void server_free(vel_server *s);

#endif
