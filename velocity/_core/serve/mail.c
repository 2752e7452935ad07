/* mail.c: the server's side of mailboxes (mailbox.h). Each has its own thread, so a request that is
 * slow or waits for the disk delays no other client. Requests that need Python go to the `calls`
 * job queue. */
#include "base/thread.h"
#include "index/index.h"
#include "serve/connection.h"
#include "serve/transport/mailbox.h"
#include "write/apply.h"

#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define MAILS_MAX 256u                      /* mailboxes, each with a thread */
#define STOP_CHECK_NS ((int64_t)10000000000)  /* longest sleep between two checks of `ending` */

struct vel_mail {
    vel_server *server;
    vel_mailbox *box;
    uint32_t slot, generation;  /* of the connection */
    const vel_roles *roles;     /* likewise */
    pthread_t thread;
    uint32_t ending, ended;  /* atomic */
    uint32_t pending;        /* atomic: queued jobs whose replies are outstanding */
};

/* Pass a job to a queue; its reply goes over the connection. Returns a job for the next request. */
static vel_job *enqueue(vel_mail *m, vel_job_queue *queue, vel_job *job) {
    __atomic_fetch_add(&m->pending, 1, __ATOMIC_SEQ_CST);
    job_queue_put(queue, job);
    if (queue == &m->server->done) poller_wake(m->server->poller);
    return job_new(0, 0, NULL, 0);
}

/* Handle a request, with the reply in job->reply. Unless it returns VEL_OK, Python must do so. */
static vel_status handle(vel_mail *m, vel_job *job) {
    vel_server *s = m->server;
    vel_engine *e = s->handler->engine;
    handler_result result = {0};
    vel_error error;
    error_begin(&error);
    mark_begin(mark_of(s, m->slot), job->request);
    vel_status status = engine_enter(e);
    if (status) return status;
    status = job_execute(s, job, &result, &error);
    bool reply_lost = status && result.applied;  /* applied, but no memory for the reply */
    if (!status) status = engine_wait_synced(e, result.seq, &error);
    engine_leave(e);
    if (status == VEL_E_UNIQUE) index_conflict_free(error.conflict);
    if (status == VEL_E_INVALID) job->fault = result.why;
    return reply_lost ? VEL_OK : status;
}

/* Take the request that has arrived, and answer it. Returns the job for the next request, or NULL
 * if out of memory. */
static vel_job *serve_one(vel_mail *m, uint32_t count, vel_job *job) {
    vel_server *s = m->server;
    mail_head *out = &m->box->reply_head;
    atomic_add_relaxed(&s->requests, 1);
    job->slot = m->slot;
    job->generation = m->generation;
    job->mail = m;
    job->roles = m->roles;
    job->reply.size = 0;
    vel_status status = mailbox_take(m->box, &job->request, &job->kind, &job->payload);
    if (!status) status = handle(m, job);
    else job->fault = status == VEL_E_NOMEM ? "out of memory for the request"
                                            : "invalid request in the mailbox";
    uint32_t request = job->request;
    bool fits = !status && job->reply.size && job->reply.size <= MAIL_REPLY_MAX;
    /* Python repeats a request that has failed, and raises the error. */
    vel_job_queue *queue = !status ? job_complete(s, job) : job->fault ? &s->done : &s->calls;
    if (fits && queue == &s->done) {
        mail_put(out, m->box->reply, count, request, job->kind, job->reply.data,
                 (uint32_t)job->reply.size);
        return job;
    }
    if (status) buffer_free(&job->reply);
    job = enqueue(m, queue, job);
    mail_put(out, m->box->reply, count, request, 0, NULL, 0);
    return job;
}

static void *mail_main(void *context) {
    vel_mail *m = context;
    vel_mailbox *box = m->box;
    vel_job *job = job_new(0, 0, NULL, 0);
    uint32_t seen = 0;
    vel_spin spin = {0};
    while (job && !atomic_get_seq(&m->ending)) {
        mail_outcome outcome =
            mail_wait(&box->request_head, seen, STOP_CHECK_NS, SPIN_MAILBOX_NS, &spin);
        if (outcome != MAIL_ARRIVED || atomic_get_seq(&m->ending)) continue;
        seen = atomic_get_acquire(&box->request_head.count);
        atomic_set_seq(&box->begun, seen);
        job = serve_one(m, seen, job);
    }
    if (job) job_free(job);
    atomic_set_seq(&box->left, 1);
    mail_wake(&box->reply_head);
    mailbox_unmap(box);
    atomic_set_seq(&m->ended, 1);
    return NULL;
}

/* --- the server thread ------------------------------------------------------------------------ */

/* Send the FRAME_MAILBOX reply, with the descriptor attached. */
static bool send_box(int socket, uint32_t request, int fd) {
    uint8_t head[FRAME_HEAD];
    union {
        struct cmsghdr align;
        char bytes[CMSG_SPACE(sizeof(int))];
    } buffer = {0};
    struct iovec part = {head, sizeof head};
    struct msghdr message = {.msg_iov = &part, .msg_iovlen = 1, .msg_control = buffer.bytes,
                             .msg_controllen = sizeof buffer.bytes};
    struct cmsghdr *with = CMSG_FIRSTHDR(&message);
    with->cmsg_level = SOL_SOCKET;
    with->cmsg_type = SCM_RIGHTS;
    with->cmsg_len = CMSG_LEN(sizeof fd);
    memcpy(CMSG_DATA(with), &fd, sizeof fd);
    frame_write_head(head, 0, request, FRAME_MAILBOX, false);
    return sendmsg(socket, &message, MSG_NOSIGNAL | MSG_DONTWAIT) == (ssize_t)sizeof head;
}

static bool is_unix(int socket) {
    struct sockaddr_storage address;
    socklen_t size = sizeof address;
    return !getsockname(socket, (struct sockaddr *)&address, &size) &&
           address.ss_family == AF_UNIX;
}

static vel_mail *mail_begin(vel_server *s, vel_connection *c, int *fd) {
    vel_mail *m = calloc(1, sizeof *m);
    if (!m) return NULL;
    *fd = mailbox_make(&m->box);
    if (*fd >= 0) {
        m->server = s;
        m->slot = slot_of(s, c);
        m->generation = c->generation;
        m->roles = c->roles;
        if (!thread_start(&m->thread, mail_main, m)) return m;
        mailbox_unmap(m->box);
        close(*fd);
    }
    free(m);
    return NULL;
}

void mail_open(vel_server *s, vel_connection *c, uint32_t request) {
    int fd;
    bool sent = false;
    bool offered = !c->secured && !s->options.forwards && is_unix(c->fd);
    if (offered && !c->mail && !output_is_pending(&c->out) && s->mail_count < MAILS_MAX) {
        fork_lock();
        c->mail = mail_begin(s, c, &fd);
        if (c->mail) {
            s->mail_count++;
            sent = send_box(c->fd, request, fd);
            close(fd);
        }
        fork_unlock();
    }
    if (!sent) (void)frame_put(&c->out.frames, request, FRAME_MAILBOX, NULL, 0);
}

void mail_end(vel_mail *m) {
    atomic_set_seq(&m->ending, 1);
    if (!atomic_get_seq(&m->ended)) mail_wake(&m->box->request_head);
}

bool mail_has_ended(const vel_mail *m) {
    return atomic_get_seq(&m->ended) && !atomic_get_seq(&m->pending);
}

void mail_replied(vel_mail *m) { __atomic_fetch_sub(&m->pending, 1, __ATOMIC_SEQ_CST); }

void mail_free(vel_server *s, vel_connection *c) {
    const struct timespec pause = {0, 1000000};
    for (mail_end(c->mail); !atomic_get_seq(&c->mail->ended); mail_end(c->mail))
        nanosleep(&pause, NULL);  /* it may have checked `ending` just before going to sleep */
    pthread_join(c->mail->thread, NULL);
    free(c->mail);
    c->mail = NULL;
    s->mail_count--;
}
