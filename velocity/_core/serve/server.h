/* server.h: serves an engine on sockets.
 *
 * One thread has all sockets. It answers short reads and writes of documents by itself (handler.h).
 * It never waits for the interpreter, nor for the disk:
 *   - Long ones go to the `slow` lane, whose threads have no interpreter either.
 *   - In sync_writes mode an answer to a write waits in the `synced` lane. A thread there syncs
 *     once for all that have come meanwhile.
 *   - The layers above take what needs Python, from the `calls` lane, by server_take, and what is
 *     short and must not wait for other calls (greetings, cancels, ends) from the `control` lane.
 *   - All of these come back in the `done` lane, and the first thread sends the answers.
 *
 * The server stops reading a connection that has too many open requests, or that does not read its
 * answers. It ends a connection that sends something else than messages, or that stands still in
 * the middle of one.
 *
 * Threads: any thread may call server_take, server_reply and server_stop. One thread calls the
 * others.
 */
#ifndef VEL_SERVER_H
#define VEL_SERVER_H

#include "serve/frame.h"
#include "serve/handler.h"
#include "serve/job.h"
#include "write/request_mark.h"

#define SERVER_SOCKETS_MAX 16u
#define CONNECTIONS_MAX 10000u

/* Payloads of FRAME_ERROR for the errors that the server itself reports. */
typedef enum { REFUSE_STOPPING, REFUSE_WRONG, REFUSE_FULL, REFUSALS } server_refusal;

typedef struct vel_server vel_server;

/* Serve on listening sockets, which the server owns from now on, also after a failure. `refusals`
 * are copied. stall_timeout: ns that a client may stand still within a message, or leave answers
 * unread; a new one has at most 10 seconds to greet. marks: of CONNECTIONS_MAX places, the
 * caller's, or NULL. VEL_OK; VEL_E_NOMEM; VEL_E_IO with *error. */
vel_status server_open(vel_handler *handler, const int *sockets, uint32_t count,
                       const vel_buffer refusals[REFUSALS], int64_t stall_timeout, vel_mark *marks,
                       vel_server **out, vel_error *error);
/* Note the writes of this thread as those of the request, until server_reply. */
void server_work_on(vel_server *s, const vel_job *job);

typedef enum { SERVER_CALLS, SERVER_CONTROL } server_queue;
enum { FRAME_ENDED = 0 };  /* a job of this kind tells of a connection's end; it has no answer */

/* Take a request, which the caller answers by server_reply. Waits at most ns (below 0: without
 * end). NULL: the time is over, or the server has stopped. Without the GIL. */
vel_job *server_take(vel_server *s, server_queue queue, int64_t ns);
/* Whether the next request in a lane would find no thread that waits for it. */
bool server_is_backlogged(vel_server *s, server_queue queue);
/* Whether the server has stopped, so that server_take gives nothing more. */
bool server_has_stopped(vel_server *s);
/* Answer a request; kind 0: without an answer, for one that had no effect. The server then owns the
 * job. The payload is copied. */
void server_reply(vel_server *s, vel_job *job, uint8_t kind, const void *payload, size_t size);
/* The same for a request whose execution has failed: report that its outcome is unknown. */
void server_abandon(vel_server *s, vel_job *job);

typedef struct {
    uint64_t connections;      /* open */
    uint64_t requests;         /* since it was opened */
    uint64_t refused;          /* connections that were ended for what they sent, likewise */
} server_counts;
void server_count(vel_server *s, server_counts *out);

/* In a fork of the process the next three do nothing. */

/* Accept no more connections, and discard requests that have not begun. The others may finish.
 * Returns at once. */
void server_stop(vel_server *s);
/* Wait until the server has stopped. It gives requests and slow readers some seconds at most.
 * Without the GIL. */
void server_join(vel_server *s);
/* Requires: joined, and nobody in server_take. */
void server_free(vel_server *s);

#endif
