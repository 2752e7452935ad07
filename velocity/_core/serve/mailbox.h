/* mailbox.h: memory that a client and a server share, with room for one request and its answer.
 *
 * It is for processes of one machine, beside their connection. A call takes two wake-ups and no
 * copy through the kernel. The connection stays: its end tells each side that the other has gone,
 * and what does not fit goes over it. docs/wire.md has the bytes.
 *
 * Threads: one of the client at a time, and one of the server.
 */
#ifndef VEL_MAILBOX_H
#define VEL_MAILBOX_H

#include "serve/spin.h"

#define MAIL_REQUEST_MAX ((uint32_t)64 << 10)
#define MAIL_REPLY_MAX ((uint32_t)256 << 10)

typedef struct {
    uint32_t count;        /* atomic: of the messages so far */
    uint32_t awaited;      /* atomic: the other side sleeps until there is one more */
    uint32_t request;
    uint32_t kind;         /* of the frame that it stands for; 0: the answer comes as a frame */
    uint32_t size;
    uint32_t rest[11];
} mail_head;

typedef struct {
    mail_head request_head, reply_head;
    uint32_t left;         /* atomic: the server takes no more; what it took has been answered */
    uint32_t begun;        /* atomic: the number of the request that the server took last */
    uint32_t rest[990];
    uint8_t request[MAIL_REQUEST_MAX], reply[MAIL_REPLY_MAX];
} vel_mailbox;

/* Make a mailbox. Returns a descriptor for the client, which the caller closes, or -1 if this
 * system has no mailboxes. */
int mailbox_make(vel_mailbox **out);
/* The client's view of it. NULL with errno. */
vel_mailbox *mailbox_map(int fd);
void mailbox_unmap(vel_mailbox *box);

/* Put down a message, as number `count`, and wake the other side. payload: at most as much as its
 * room takes. */
void mail_put(mail_head *m, uint8_t *buffer, uint32_t count, uint32_t request, uint8_t kind,
              const void *payload, uint32_t size);

typedef enum { MAIL_ARRIVED, MAIL_NONE, MAIL_SIGNAL } mail_outcome;
/* Wait for another message than number `seen`, at most ns. */
mail_outcome mail_wait(mail_head *m, uint32_t seen, int64_t ns, vel_spin *spin);
/* Wake who waits, without a message. */
void mail_wake(mail_head *m);

/* Copy the request into *payload (replaced). This is safe whatever its sender writes meanwhile.
 * VEL_OK; VEL_E_NOMEM; VEL_E_CORRUPT: it is no request. */
vel_status mailbox_take(const vel_mailbox *box, uint32_t *request, uint8_t *kind,
                        vel_buffer *payload);

typedef enum {
    REPLY_READY,
    REPLY_BY_FRAME,       /* it comes over the connection, */
    REPLY_NOT_EXECUTED,          /* or the server has gone, and not looked at the request, */
    REPLY_UNKNOWN,        /* or it has gone while it was at it */
    REPLY_PENDING,           /* not yet */
    REPLY_SIGNAL          /* not yet, but there may be a signal to look after */
} mail_reply;

/* Wait for the answer to request number `count`, at most ns. fd: the connection. */
mail_reply mailbox_wait(vel_mailbox *box, uint32_t count, int fd, int64_t ns, vel_spin *spin);

#endif
