/* mailbox.h: memory shared by a client and a server, with space for one request and its reply.
 *
 * It supplements the connection between two processes on one machine. A call takes two wake-ups and
 * no copy through the kernel. The connection stays open: each side detects the other's exit by its
 * closing, and messages that do not fit go over it. docs/internals/wire-protocol.md specifies the
 * bytes.
 *
 * A ring of requests would gain nothing, because a connection has one call at a time.
 *
 * Threads: one client thread at a time, and one server thread.
 *
 * Ordering: the store of `count` releases a message, and the receiver acquires it. The sides take
 * turns, which orders the reuse of each buffer. A sender stores `count` and loads `awaited`, and a
 * receiver does the reverse, all sequentially consistent, so no wake-up is lost. Clearing `awaited`
 * late costs only a system call. The atomics are lock-free, so they work between processes.
 */
#ifndef VEL_MAILBOX_H
#define VEL_MAILBOX_H

#include "serve/transport/spin.h"

#define MAIL_REQUEST_MAX ((uint32_t)64 << 10)
#define MAIL_REPLY_MAX ((uint32_t)256 << 10)

typedef struct {
    uint32_t count;        /* atomic: messages so far */
    uint32_t awaited;      /* atomic: the other side is sleeping until the next message */
    uint32_t request;
    uint32_t kind;         /* of the equivalent frame; 0: the reply comes over the connection */
    uint32_t size;
    uint32_t rest[11];
} mail_head;

typedef struct {
    mail_head request_head, reply_head;
    uint32_t left;         /* atomic: the server has quit, after answering all that it took */
    uint32_t begun;        /* atomic: the number of the request that the server took last */
    uint32_t rest[990];
    uint8_t request[MAIL_REQUEST_MAX], reply[MAIL_REPLY_MAX];
} vel_mailbox;

/* Create a mailbox. Returns a descriptor for the client, which the caller closes, or -1 if this
 * system has no mailboxes. */
int mailbox_make(vel_mailbox **out);
/* Map a mailbox on the client's side. On failure returns NULL and sets errno. */
vel_mailbox *mailbox_map(int fd);
void mailbox_unmap(vel_mailbox *box);

/* Post message number `count` and wake the other side. The payload must fit in `buffer`. */
void mail_put(mail_head *m, uint8_t *buffer, uint32_t count, uint32_t request, uint8_t kind,
              const void *payload, uint32_t size);

typedef enum { MAIL_ARRIVED, MAIL_NONE, MAIL_SIGNAL } mail_outcome;
/* Wait at most ns for a message other than number `seen`, after spinning for spin_ns. */
mail_outcome mail_wait(mail_head *m, uint32_t seen, int64_t ns, int64_t spin_ns, vel_spin *spin);
/* Wake the waiting side without a message. */
void mail_wake(mail_head *m);

/* Copy the request into *payload, replacing its contents. This is safe even if the client writes
 * concurrently. Returns VEL_OK; VEL_E_NOMEM; VEL_E_CORRUPT if it is not a valid request. */
vel_status mailbox_take(const vel_mailbox *box, uint32_t *request, uint8_t *kind,
                        vel_buffer *payload);

typedef enum {
    REPLY_READY,
    REPLY_BY_FRAME,       /* the reply comes over the connection */
    REPLY_NOT_EXECUTED,   /* the server has gone without starting the request */
    REPLY_UNKNOWN,        /* the server has gone while executing it */
    REPLY_PENDING,        /* no reply yet */
    REPLY_SIGNAL          /* no reply yet, and a signal may need handling */
} mail_reply;

/* Wait at most ns for the reply to request number `count`. fd: the connection.
 * *end: 0 to begin a wait. It keeps the deadline for the call that follows REPLY_SIGNAL. */
mail_reply mailbox_wait(vel_mailbox *box, uint32_t count, int fd, int64_t ns, int64_t *end,
                        vel_spin *spin);

#endif
