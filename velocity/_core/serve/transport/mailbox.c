/* mailbox.c: see mailbox.h. */
#include "serve/transport/mailbox.h"

#include "platform/pages.h"
#include "platform/poller.h"
#include "platform/threads.h"
#include "serve/protocol/frame.h"

#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#define LIVENESS_CHECK_NS ((int64_t)20000000)  /* between a client's checks of the server */

/* The client gets the descriptor, so it must be unable to truncate memory that the server reads. */
int mailbox_make(vel_mailbox **out) {
    int fd = platform_open_sealed(sizeof(vel_mailbox));
    if (fd < 0) return -1;
    if ((*out = mailbox_map(fd))) {
        platform_exclude_from_fork(*out, sizeof(vel_mailbox));
        return fd;
    }
    close(fd);
    return -1;
}

void mail_wake(mail_head *m) { platform_futex_wake(&m->count); }

vel_mailbox *mailbox_map(int fd) {
    struct stat st;
    if (fstat(fd, &st)) return NULL;
    if (st.st_size != (off_t)sizeof(vel_mailbox)) {
        errno = EPROTO;
        return NULL;
    }
    void *box = mmap(NULL, sizeof(vel_mailbox), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    return box == MAP_FAILED ? NULL : box;
}

void mailbox_unmap(vel_mailbox *box) { munmap(box, sizeof *box); }

void mail_put(mail_head *m, uint8_t *buffer, uint32_t count, uint32_t request, uint8_t kind,
              const void *payload, uint32_t size) {
    if (size) memcpy(buffer, payload, size);
    m->request = request;
    m->kind = kind;
    m->size = size;
    atomic_set_seq(&m->count, count);
    if (atomic_get_seq(&m->awaited)) mail_wake(m);
}

typedef struct { const mail_head *m; uint32_t seen; } awaited_mail;

static bool has_mail(void *context) {
    const awaited_mail *a = context;
    return atomic_get_acquire(&a->m->count) != a->seen;
}

mail_outcome mail_wait(mail_head *m, uint32_t seen, int64_t ns, int64_t spin_ns, vel_spin *spin) {
    int failed = 0;
    awaited_mail a = {m, seen};
    if (has_mail(&a) || spin_until(spin, spin_ns, has_mail, &a)) return MAIL_ARRIVED;
    atomic_set_seq(&m->awaited, 1);
    if (atomic_get_seq(&m->count) == seen) failed = platform_futex_wait(&m->count, seen, ns);
    atomic_set_relaxed(&m->awaited, 0);
    if (has_mail(&a)) return MAIL_ARRIVED;
    return failed == EINTR ? MAIL_SIGNAL : MAIL_NONE;
}

vel_status mailbox_take(const vel_mailbox *box, uint32_t *request, uint8_t *kind,
                        vel_buffer *payload) {
    uint32_t size = atomic_get_relaxed(&box->request_head.size);
    uint32_t request_kind = atomic_get_relaxed(&box->request_head.kind);
    *request = atomic_get_relaxed(&box->request_head.request);
    payload->size = 0;
    if (size > MAIL_REQUEST_MAX ||
        (request_kind != FRAME_READ && request_kind != FRAME_APPLY && request_kind != FRAME_CALL))
        return VEL_E_CORRUPT;
    if (buffer_reserve(payload, size)) return VEL_E_NOMEM;
    if (size) memcpy(payload->data, box->request, size);
    payload->size = size;
    *kind = (uint8_t)request_kind;
    return VEL_OK;
}

mail_reply mailbox_wait(vel_mailbox *box, uint32_t count, int fd, int64_t ns, int64_t *end,
                        vel_spin *spin) {
    for (bool ended = false;;) {
        /* Read `left` before the reply: the server posts its last reply before it sets `left`, and
         * neither changes once the server has gone. */
        bool left = atomic_get_seq(&box->left);
        /* Unless the spin outlasts the server's wake-up, both sides keep falling asleep. */
        bool waking = atomic_get_relaxed(&box->request_head.awaited);
        /* It may be below count - 1: the server can die between a reply frame and its notice. */
        uint32_t seen = atomic_get_acquire(&box->reply_head.count);
        mail_outcome outcome = MAIL_ARRIVED;
        if (seen != count)
            outcome = mail_wait(&box->reply_head, seen, left || ended ? 0 : LIVENESS_CHECK_NS,
                                waking ? SPIN_WAKING_NS : SPIN_MAILBOX_NS, spin);
        if (atomic_get_acquire(&box->reply_head.count) == count)
            return box->reply_head.kind ? REPLY_READY : REPLY_BY_FRAME;
        if (left) return REPLY_NOT_EXECUTED;
        if (ended) return atomic_get_seq(&box->begun) == count ? REPLY_UNKNOWN : REPLY_NOT_EXECUTED;
        int64_t now = clock_monotonic_ns();
        if (!*end) *end = now + ns;
        else if (now > *end) return REPLY_PENDING;
        ended = socket_has_hung_up(fd);
        if (outcome == MAIL_SIGNAL && !ended) return REPLY_SIGNAL;
    }
}
