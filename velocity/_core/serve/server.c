/* server.c: the server thread: accepts connections, runs the event loop, stops. See server.h. */
#include "serve/server.h"

#include "base/thread.h"
#include "serve/connection.h"
#include "serve/transport/spin.h"

#include <fcntl.h>
#include <unistd.h>

#define NO_SLOT UINT32_MAX
#define STOP_NS (5 * SECOND)  /* grace period for running requests and slow readers */

void server_warn(vel_server *s, const char *event, const char *cause) {
    char text[2 * VEL_WHAT_MAX];
    snprintf(text, sizeof text, "%s\n%s", event, cause);
    vel_job *job = job_new(0, EVENT_WARNING, text, strlen(text));
    if (!job) return;
    job->slot = NO_SLOT;
    s->held += job->held;
    job_queue_put(&s->control, job);
}

/* --- the loop --------------------------------------------------------------------------------- */

/* The consecutive replies of a connection share a write. */
static void take_done(vel_server *s) {
    for (vel_job *job = job_queue_take(&s->done, 0, true), *next; job; job = next) {
        next = job->next;
        s->held -= job->held;
        job->held = 0;  /* a job that is parked comes here again */
        if (job->mail) mail_replied(job->mail);
        if (!server_is_connected(s, job->slot, job->generation)) {
            if (job->is_burst) burst_free(s, job);
            else job_free(job);
            continue;
        }
        vel_connection *c = &s->slots[job->slot];
        bool more = next && next->slot == job->slot && next->generation == job->generation;
        if (job->is_burst) burst_return(s, c, job);
        else connection_reply(s, c, job);
        if (!more) connection_advance(s, c);
    }
}

static void check_timeouts(vel_server *s, int64_t now) {
    for (uint32_t i = 0; i < s->slot_count && s->timer_count; i++)
        if (s->slots[i].fd >= 0) connection_check_time(s, &s->slots[i], now);
}

static void close_sockets(vel_server *s) {
    fork_lock();
    for (uint32_t i = 0; i < s->options.socket_count; i++) {
        if (s->options.sockets[i] < 0) continue;
        poller_remove(s->poller, s->options.sockets[i], i);
        close(s->options.sockets[i]);
        s->options.sockets[i] = -1;
    }
    fork_unlock();
}

static void begin_to_stop(vel_server *s) {
    s->stop_by = clock_monotonic_ns() + STOP_NS;
    close_sockets(s);
    for (vel_job *job = job_queue_take(&s->calls, 0, true), *next; job; job = next) {
        next = job->next;
        if (job->kind == FRAME_RESULT) server_done(s, job);  /* it has been executed */
        else if (job->is_burst) job_queue_put(&s->calls, job);  /* Python rejects each request */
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
    uint32_t listeners = s->options.socket_count;
    int64_t checked_at = clock_monotonic_ns();
    int64_t check_interval = s->options.handshake_timeout / 4;  /* the shorter timeout */
    if (check_interval > SECOND) check_interval = SECOND;
    thread_set_nonblocking(true);
    for (;;) {
        int64_t wait =
            s->stop_by || s->accept_again ? SECOND / 100 : s->timer_count ? check_interval : -1;
        await_events(&batch, wait);
        for (int i = 0; i < batch.count; i++) {
            if (events[i].key == POLLER_WOKEN || events[i].key < listeners) continue;
            vel_connection *c = &s->slots[events[i].key - listeners];
            if (c->fd >= 0) connection_serve(s, c, events[i].what);
        }
        /* Afterwards, so that a new connection gets no event of its slot's previous one. */
        for (int i = 0; i < batch.count; i++)
            if (events[i].key < listeners && !s->stop_by) accept_all(s, events[i].key);
        take_done(s);
        if (vel_unlikely(s->accept_again != 0) && !s->stop_by) accept_resume(s);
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

bool server_is_connected(const vel_server *s, uint32_t slot, uint32_t generation) {
    return slot != NO_SLOT && atomic_get_seq(&s->slots[slot].generation) == generation;
}

/* If the descriptor is reused concurrently, the connection has ended anyway. */
bool server_has_hung_up(const vel_server *s, const vel_job *job) {
    int fd = job->slot == NO_SLOT ? -1 : atomic_get_acquire(&s->slots[job->slot].fd);
    return fd < 0 || socket_has_hung_up(fd) || !server_is_connected(s, job->slot, job->generation);
}

void server_work_on(vel_server *s, const vel_job *job) { mark_enter(mark_of(s, job->slot)); }

void server_reply_later(vel_server *s, vel_job *job, uint8_t kind, const void *payload,
                        size_t size) {
    mark_leave();
    buffer_free(&job->reply);
    job->kind = kind;
    if (size && buffer_copy(&job->reply, payload, size)) job->kind = FRAME_ERROR;  /* no payload */
    job_queue_put(&s->done, job);
}

void server_flush(vel_server *s) { poller_wake(s->poller); }

void server_reply(vel_server *s, vel_job *job, uint8_t kind, const void *payload, size_t size) {
    server_reply_later(s, job, kind, payload, size);
    server_flush(s);
}

void server_abandon(vel_server *s, vel_job *job) {
    const vel_buffer *unknown = &s->options.refusals[REFUSE_FULL];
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
    buffer_free(&s->decrypted);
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
    for (uint32_t i = 0; i < s->options.socket_count; i++) {
        fcntl(s->options.sockets[i], F_SETFL, O_NONBLOCK);
        if (!poller_watch(s->poller, s->options.sockets[i], i, POLLER_READ, false))
            return vel_fail(error, VEL_E_IO, errno, NULL, 0, "cannot poll a listening socket");
    }
    return VEL_OK;
}

static vel_status open_parts(vel_server *s, vel_error *error) {
    for_each_queue(s, job_queue_open);
    /* Python limits the clients. The further slots let it reject one, and admit a node. */
    s->slots_max = CONNECTIONS_MAX + (s->options.marks ? 0 : HANDSHAKES_MAX);
    s->slots = calloc(s->slots_max, sizeof *s->slots);  /* never moves; paged in on use */
    if (!s->slots) return VEL_E_NOMEM;
    if ((s->poller = poller_open())) return watch_sockets(s, error);
    if (errno == ENOMEM) return VEL_E_NOMEM;
    return vel_fail(error, VEL_E_IO, errno, NULL, 0, "cannot create the socket poller");
}

vel_status server_open(vel_handler *handler, vel_statements *statements,
                       const server_options *options, vel_server **out, vel_error *error) {
    vel_server *s = calloc(1, sizeof *s);
    vel_status status = s ? VEL_OK : VEL_E_NOMEM;
    if (!status) {
        s->handler = handler;
        s->statements = statements;
        s->pid = getpid();
        s->options = *options;
        status = open_parts(s, error);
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
    }
    for (uint32_t i = 0; i < options->socket_count; i++) close(options->sockets[i]);
    return status;
}
