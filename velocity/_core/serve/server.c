/* server.c: the server thread: accepts connections, runs the event loop, stops. See server.h. */
#include "serve/server.h"

#include "base/report.h"
#include "base/thread.h"
#include "serve/connection.h"
#include "serve/spin.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#define SECOND ((int64_t)1000000000)
#define STOP_NS (5 * SECOND)  /* grace period for running requests and slow readers */

/* --- new connections -------------------------------------------------------------------------- */

static void set_up(int fd) {
    int on = 1;
    fcntl(fd, F_SETFD, FD_CLOEXEC);
    fcntl(fd, F_SETFL, O_NONBLOCK);
    /* Unix sockets reject these two options, and need neither. */
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
#ifdef SO_NOSIGPIPE
    setsockopt(fd, SOL_SOCKET, SO_NOSIGPIPE, &on, sizeof on);
#endif
}

static vel_connection *free_slot(vel_server *s) {
    for (uint32_t i = 0; i < s->slot_count; i++) {
        vel_connection *c = &s->slots[i];
        if (c->fd >= 0 || (c->mail && !mail_has_ended(c->mail))) continue;
        if (c->mail) mail_free(s, c);
        return c;
    }
    if (s->slot_count == CONNECTIONS_MAX) return NULL;
    vel_connection *c = &s->slots[s->slot_count];
    c->fd = -1;
    atomic_set_release(&s->slot_count, s->slot_count + 1);
    return c;
}

/* Stop accepting for a second: there is no free descriptor or connection slot. */
static void accept_later(vel_server *s, const char *why) {
    if (!s->accept_again) vel_report(REPORT_WARNING, NULL, "cannot accept connections: %s", why);
    for (uint32_t i = 0; i < s->socket_count; i++)
        poller_watch(s->poller, s->sockets[i], i, 0, true);
    s->accept_again = clock_monotonic_ns() + SECOND;
}

/* Returns 0 or an errno. */
static int accept_one(vel_connection *c, int socket) {
    fork_lock();
    int fd = accept(socket, NULL, NULL);
    int failed = fd < 0 ? errno : 0;
    if (fd >= 0) atomic_set_release(&c->fd, fd);
    fork_unlock();
    if (fd >= 0) set_up(fd);
    return failed;
}

static void accept_all(vel_server *s, int socket) {
    int failed = 0;
    while (!failed || failed == EINTR || failed == ECONNABORTED) {
        vel_connection *c = free_slot(s);
        if (!c) {
            accept_later(s, "the connection limit is reached");
            return;
        }
        failed = accept_one(c, socket);
        if (!failed) connection_begin(s, c);
    }
    if (failed != EAGAIN && failed != EWOULDBLOCK) accept_later(s, strerror(failed));
}

/* --- the loop --------------------------------------------------------------------------------- */

static void take_done(vel_server *s) {
    for (vel_job *job = job_queue_take(&s->done, 0, true), *next; job; job = next) {
        next = job->next;
        vel_connection *c = &s->slots[job->slot];
        s->held -= job->held;
        job->held = 0;  /* a job that is parked comes here again */
        if (job->mail) mail_replied(job->mail);
        if (c->fd >= 0 && c->generation == job->generation) connection_reply(s, c, job);
        else job_free(job);
    }
}

static void check_timeouts(vel_server *s, int64_t now) {
    for (uint32_t i = 0; i < s->slot_count && s->timer_count; i++)
        if (s->slots[i].fd >= 0) connection_check_time(s, &s->slots[i], now);
    if (s->accept_again && now >= s->accept_again && !s->stop_by) {
        s->accept_again = 0;
        for (uint32_t i = 0; i < s->socket_count; i++)
            poller_watch(s->poller, s->sockets[i], i, POLLER_READ, true);
    }
}

static void close_sockets(vel_server *s) {
    fork_lock();
    for (uint32_t i = 0; i < s->socket_count; i++) {
        if (s->sockets[i] < 0) continue;
        poller_remove(s->poller, s->sockets[i], i);
        close(s->sockets[i]);
        s->sockets[i] = -1;
    }
    fork_unlock();
}

static void begin_to_stop(vel_server *s) {
    s->stop_by = clock_monotonic_ns() + STOP_NS;
    close_sockets(s);
    for (vel_job *job = job_queue_take(&s->calls, 0, true), *next; job; job = next) {
        next = job->next;
        if (job->kind == FRAME_RESULT) server_done(s, job);  /* it has been executed */
        else server_reply(s, job, 0, NULL, 0);
    }
}

/* Close the connections that have no pending reply, or all after the grace period. Returns whether
 * none is left. */
static bool end_idle(vel_server *s) {
    bool late = clock_monotonic_ns() >= s->stop_by;
    for (uint32_t i = 0; i < s->slot_count; i++) {
        vel_connection *c = &s->slots[i];
        if (c->fd >= 0) connection_stop(s, c);
        if (c->fd >= 0 && late) connection_end(s, c);
    }
    return !s->connection_count;
}

/* The events of one iteration of the loop. */
typedef struct {
    vel_poller *poller;
    poller_event events[POLLER_EVENTS];
    int count;
    bool alone;            /* this iteration and the last had the same single connection */
    vel_spin spin;
} event_batch;

static bool has_events(void *context) {
    event_batch *t = context;
    return (t->count = poller_wait(t->poller, 0, t->events)) > 0;
}

/* Spin for the next request if there is a single active client. Several clients keep the thread
 * busy anyway, and may need its CPU. */
static void await_events(event_batch *t, int64_t ns) {
    uint32_t last = t->count == 1 ? t->events[0].key : POLLER_WOKEN;
    if (!t->alone || !spin_until(&t->spin, SPIN_SOCKET_NS, has_events, t))
        t->count = poller_wait(t->poller, ns, t->events);
    t->alone = last != POLLER_WOKEN && t->count == 1 && t->events[0].key == last;
}

static void *server_main(void *context) {
    vel_server *s = context;
    event_batch batch = {.poller = s->poller};
    const poller_event *events = batch.events;
    int64_t checked_at = clock_monotonic_ns();
    int64_t check_interval = s->stall_timeout / 4 < SECOND ? s->stall_timeout / 4 : SECOND;
    thread_set_nonblocking(true);
    for (;;) {
        bool has_timers = s->timer_count || s->accept_again;
        int64_t wait = s->stop_by ? SECOND / 100 : has_timers ? check_interval : -1;
        await_events(&batch, wait);
        for (int i = 0; i < batch.count; i++) {
            if (events[i].key == POLLER_WOKEN) continue;
            if (events[i].key < s->socket_count) {
                if (!s->stop_by) accept_all(s, s->sockets[events[i].key]);
                continue;
            }
            vel_connection *c = &s->slots[events[i].key - s->socket_count];
            if (c->fd >= 0) connection_serve(s, c, events[i].what);
        }
        take_done(s);
        if (wait > 0) {
            int64_t now = clock_monotonic_ns();
            if (now - checked_at >= check_interval) check_timeouts(s, checked_at = now);
        }
        if (vel_unlikely(atomic_get_acquire(&s->stopping) && !s->stop_by)) begin_to_stop(s);
        if (vel_unlikely(s->stop_by != 0) && end_idle(s)) break;
    }
    thread_set_nonblocking(false);
    for (uint32_t i = 0; i < s->slot_count; i++)
        if (s->slots[i].mail) mail_free(s, &s->slots[i]);
    workers_stop(s);
    atomic_set_release(&s->stopped, 1);
    job_queue_end(&s->calls);
    job_queue_end(&s->control);
    return NULL;
}

/* --- from other threads ----------------------------------------------------------------------- */

static vel_job_queue *queue_of(vel_server *s, server_queue queue) {
    return queue == SERVER_CALLS ? &s->calls : &s->control;
}

vel_job *server_take(vel_server *s, server_queue queue, int64_t ns) {
    return job_queue_take(queue_of(s, queue), ns, false);
}

bool server_is_backlogged(vel_server *s, server_queue queue) {
    return job_queue_is_backlogged(queue_of(s, queue));
}

bool server_has_stopped(vel_server *s) { return atomic_get_acquire(&s->stopped); }

void server_work_on(vel_server *s, const vel_job *job) { mark_enter(mark_of(s, job->slot)); }

void server_reply(vel_server *s, vel_job *job, uint8_t kind, const void *payload, size_t size) {
    mark_leave();
    buffer_free(&job->reply);
    job->kind = kind;
    if (size && buffer_copy(&job->reply, payload, size)) job->kind = FRAME_ERROR;  /* no payload */
    server_done(s, job);
}

void server_abandon(vel_server *s, vel_job *job) {
    const vel_buffer *unknown = &s->refusals[REFUSE_FULL];
    server_reply(s, job, FRAME_ERROR, unknown->data, unknown->size);
}

void server_count(vel_server *s, server_counts *out) {
    out->connections = atomic_get_relaxed(&s->connection_count);
    out->requests = atomic_get_relaxed(&s->requests);
    out->refused = atomic_get_relaxed(&s->refused);
}

/* A forked child has none of the server's threads, and leaves the server's memory untouched. */
static bool is_forked(const vel_server *s) { return s->pid != getpid(); }

void server_stop(vel_server *s) {
    if (is_forked(s)) return;
    atomic_set_release(&s->stopping, 1);
    poller_wake(s->poller);
}

void server_join(vel_server *s) {
    if (!is_forked(s)) pthread_join(s->thread, NULL);
}

/* --- open and free ---------------------------------------------------------------------------- */

static void for_each_queue(vel_server *s, void (*visit)(vel_job_queue *)) {
    vel_job_queue *queues[] = {&s->reads.queue, &s->waits.queue, &s->synced.queue,
                               &s->calls, &s->control, &s->done};
    for (size_t i = 0; i < sizeof queues / sizeof *queues; i++) visit(queues[i]);
    for (size_t i = 0; i < WRITE_POOLS; i++) visit(&s->writes[i].queue);
}

static void free_parts(vel_server *s) {
    for_each_queue(s, job_queue_close);
    for (int i = 0; i < REFUSALS; i++) buffer_free(&s->refusals[i]);
    if (s->poller) poller_close(s->poller);
    free(s->slots);
    free(s);
}

void server_free(vel_server *s) {
    if (is_forked(s)) return;
    fork_remove(s);
    free_parts(s);
}

static vel_status watch_sockets(vel_server *s, vel_error *error) {
    for (uint32_t i = 0; i < s->socket_count; i++) {
        fcntl(s->sockets[i], F_SETFL, O_NONBLOCK);
        if (!poller_watch(s->poller, s->sockets[i], i, POLLER_READ, false))
            return vel_fail(error, VEL_E_IO, errno, NULL, 0, "cannot poll a listening socket");
    }
    return VEL_OK;
}

static vel_status open_parts(vel_server *s, const vel_buffer refusals[REFUSALS],
                             vel_error *error) {
    for_each_queue(s, job_queue_open);
    for (int i = 0; i < REFUSALS; i++)
        if (buffer_copy(&s->refusals[i], refusals[i].data, refusals[i].size)) return VEL_E_NOMEM;
    s->slots = calloc(CONNECTIONS_MAX, sizeof *s->slots);  /* never moves; paged in on use */
    if (!s->slots) return VEL_E_NOMEM;
    vel_status status = poller_open(&s->poller);
    if (status == VEL_E_IO)
        return vel_fail(error, status, errno, NULL, 0, "cannot create the socket poller");
    return status ? status : watch_sockets(s, error);
}

vel_status server_open(vel_handler *handler, vel_statements *statements, const int *sockets,
                       uint32_t count, const vel_buffer refusals[REFUSALS], int64_t stall_timeout,
                       vel_mark *marks, vel_server **out, vel_error *error) {
    vel_server *s = calloc(1, sizeof *s);
    vel_status status = s && count <= SERVER_SOCKETS_MAX ? VEL_OK : VEL_E_NOMEM;
    if (!status) {
        s->handler = handler;
        s->statements = statements;
        s->pid = getpid();
        s->stall_timeout = stall_timeout;
        s->marks = marks;
        s->socket_count = count;
        memcpy(s->sockets, sockets, count * sizeof *sockets);
        status = open_parts(s, refusals, error);
        if (!status) {
            fork_add(s);
            status = workers_start(s);
            if (!status && thread_start(&s->thread, server_main, s)) status = VEL_E_NOMEM;
            if (!status) {
                *out = s;
                return VEL_OK;
            }
            workers_stop(s);
            fork_remove(s);
        }
        free_parts(s);
    } else {
        free(s);
    }
    for (uint32_t i = 0; i < count; i++) close(sockets[i]);
    return status;
}
