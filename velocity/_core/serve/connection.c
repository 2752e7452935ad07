/* connection.c: see connection.h. */
#ifdef __linux__
#define _GNU_SOURCE  /* struct ucred */
#endif
#include "serve/connection.h"

#include "base/report.h"
#include "index/index.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#define OPEN_JOBS_MAX 1024u                 /* queued requests per connection */
#define OUT_MAX ((size_t)1 << 20)           /* unsent bytes at which its requests are paused */
#define HELD_MAX ((size_t)2 << 30)          /* bytes of requests, over all connections */
#define HANDSHAKE_NS ((int64_t)10000000000) /* timeout for the handshake */
#define SHUT_NS ((int64_t)2000000000)       /* time for the client to read a final error */
#define IDLE_BUFFER_MAX ((size_t)256 << 10) /* a larger buffer is freed once it is empty */

#ifndef MSG_NOSIGNAL
#define MSG_NOSIGNAL 0  /* such systems use SO_NOSIGPIPE (server.c) */
#endif

static vel_job_queue *writes_of(vel_server *s, const vel_connection *c) {
    return &s->writes[(size_t)(c - s->slots) % WRITE_POOLS].queue;
}

/* --- closing ---------------------------------------------------------------------------------- */

void connection_end(vel_server *s, vel_connection *c) {
    /* The client has reported its waiting writes as failed, and may send newer ones. */
    if (c->open) job_queue_withdraw(writes_of(s, c), (uint32_t)(c - s->slots));
    parked_end(s, c);
    poller_remove(s->poller, c->fd, key_of(s, c));
    fork_lock();
    close(c->fd);
    atomic_set_release(&c->fd, -1);
    fork_unlock();
    if (c->mail) mail_end(c->mail);
    if (c->stage != STAGE_NEW) {
        vel_job *job = job_new(0, FRAME_ENDED, NULL, 0);
        if (job) {
            job->slot = (uint32_t)(c - s->slots);
            job->generation = c->generation;
            job_queue_put(&s->control, job);
        }
    }
    s->held -= c->held;
    s->timer_count -= c->timer_armed;
    atomic_add_relaxed(&s->connection_count, -1);
    frame_reader_free(&c->reader);
    buffer_free(&c->in);
    buffer_free(&c->out);
    *c = (vel_connection){.fd = -1, .generation = c->generation + 1, .mail = c->mail};
}

/* A description of the peer, for log messages. */
static const char *peer_name(const vel_connection *c, char *out, size_t size) {
    struct sockaddr_storage address;
    socklen_t length = sizeof address;
    char host[INET6_ADDRSTRLEN] = "";
    if (!getpeername(c->fd, (struct sockaddr *)&address, &length)) {
        if (address.ss_family == AF_INET) {
            const struct sockaddr_in *in = (const struct sockaddr_in *)&address;
            inet_ntop(AF_INET, &in->sin_addr, host, sizeof host);
            snprintf(out, size, "client %s:%u", host, ntohs(in->sin_port));
            return out;
        }
        if (address.ss_family == AF_INET6) {
            const struct sockaddr_in6 *in = (const struct sockaddr_in6 *)&address;
            inet_ntop(AF_INET6, &in->sin6_addr, host, sizeof host);
            snprintf(out, size, "client [%s]:%u", host, ntohs(in->sin6_port));
            return out;
        }
    }
#ifdef SO_PEERCRED
    struct ucred peer;
    length = sizeof peer;
    if (!getsockopt(c->fd, SOL_SOCKET, SO_PEERCRED, &peer, &length)) {
        snprintf(out, size, "client process %d", (int)peer.pid);
        return out;
    }
#endif
    return "local client";
}

static void refuse(vel_server *s, vel_connection *c, server_refusal how, uint32_t request,
                   const char *why) {
    char name[80];
    const vel_buffer *payload = &s->refusals[how];
    vel_report(REPORT_WARNING, peer_name(c, name, sizeof name), "connection closed: %s",
               why);
    atomic_add_relaxed(&s->refused, 1);
    (void)frame_put(&c->out, request, FRAME_ERROR, payload->data, payload->size);
    c->stage = STAGE_ENDING;
}

/* --- sending ---------------------------------------------------------------------------------- */

/* Send the pending output. Returns false if the connection is broken. */
static bool send_out(vel_connection *c) {
    bool progressed = false;
    while (c->sent < c->out.size) {
        ssize_t sent = send(c->fd, c->out.data + c->sent, c->out.size - c->sent,
                            MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent < 0 && errno == EINTR) continue;
        if (sent < 0 && (errno == EAGAIN || errno == EWOULDBLOCK)) break;
        if (sent < 0) return false;
        c->sent += (size_t)sent;
        progressed = true;
    }
    if (progressed && c->timer_armed) c->since = clock_monotonic_ns();
    if (c->sent == c->out.size) {
        c->sent = c->out.size = 0;
        if (c->out.capacity > IDLE_BUFFER_MAX) buffer_free(&c->out);
    }
    return true;
}

/* --- requests --------------------------------------------------------------------------------- */

/* Put a job in a queue, or park it if that is NULL. */
static void put_job(vel_server *s, vel_connection *c, vel_job_queue *queue, vel_job *job) {
    job->slot = (uint32_t)(c - s->slots);
    job->generation = c->generation;
    job->checked = c->checked;
    s->held += job->held;
    c->open++;
    if (queue) job_queue_put(queue, job);
    else parked_begin(s, c, job);
}

static void enqueue(vel_server *s, vel_connection *c, vel_job_queue *queue,
                    const vel_message *m) {
    vel_job *job = job_new(m->request, m->kind, m->payload, m->size);
    if (!job) {
        refuse(s, c, REFUSE_FULL, m->request, "out of memory for the request");
        return;
    }
    job->deferred = queue == writes_of(s, c);
    if (job->deferred) deferred_add(&c->deferred, m);
    put_job(s, c, queue, job);
}

/* Move the reply that begins at `at` into a new job. Returns NULL, and closes the connection, if
 * out of memory. */
static vel_job *hold_reply(vel_server *s, vel_connection *c, const vel_message *m, size_t at) {
    vel_job *job = job_new(m->request, m->kind, m->payload, m->size);
    size_t from = at + FRAME_HEAD;
    bool held = job && !buffer_copy(&job->reply, c->out.data + from, c->out.size - from);
    c->out.size = at;
    if (held) return job;
    if (job) job_free(job);
    refuse(s, c, REFUSE_FULL, m->request, "out of memory for the reply");
    return NULL;
}

/* Move the reply that begins at `at` to the `synced` queue, where it waits for the sync. */
static void wait_for_sync(vel_server *s, vel_connection *c, const vel_message *m, size_t at,
                          uint64_t seq, query_timing timing) {
    vel_job *job = hold_reply(s, c, m, at);
    if (!job) {
        engine_leave(s->handler->engine);
        return;
    }
    job->seq = seq;
    job->synced = true;
    job->timing = timing;
    put_job(s, c, &s->synced.queue, job);
}

/* End the reply that begins at `at`. That of a slow query is sent after Python has logged it. */
static void end_reply(vel_server *s, vel_connection *c, const vel_message *m, size_t at,
                      query_timing timing) {
    int64_t slow_ns = timing.start ? query_timing_end(s->handler->engine, timing) : 0;
    vel_job *job;
    if (!slow_ns) {
        /* Cannot fail: the handlers limit the size of a reply. */
        (void)frame_end(&c->out, at, m->request, m->kind == FRAME_CALL ? FRAME_RESULT : m->kind);
    } else if ((job = hold_reply(s, c, m, at))) {
        job->kind = FRAME_RESULT;
        job->slow_ns = slow_ns;
        put_job(s, c, &s->calls, job);
    }
}

/* Handle a fast path request on the server thread. One that would block goes to a worker. A
 * failed one goes to the `calls` queue, where Python repeats it and raises the error. */
static void handle_inline(vel_server *s, vel_connection *c, const vel_message *m) {
    vel_engine *e = s->handler->engine;
    handler_result result;
    query_timing timing;
    vel_error error;
    size_t at;
    result.applied = false;
    error_begin(&error);
    vel_status status = engine_enter(e);
    if (status) {
        enqueue(s, c, &s->calls, m);
        return;
    }
    status = frame_begin(&c->out, &at);
    if (!status) {
        mark_enter(mark_of(s, (uint32_t)(c - s->slots)));
        status = server_handle(s, m, c->checked, MODE_NONBLOCK, &c->out, &result, &timing, &error);
        mark_leave();
        if (status) c->out.size = at;
        else if (result.seq && e->options.sync_writes) {
            wait_for_sync(s, c, m, at, result.seq, timing);
            return;
        }
    }
    engine_leave(e);
    if (!status) {
        end_reply(s, c, m, at, timing);
    } else if (status == VEL_BUSY) {
        enqueue(s, c, result.reads ? &s->reads.queue : writes_of(s, c), m);
    } else if (status == VEL_END) {
        enqueue(s, c, NULL, m);
    } else if (status == VEL_E_INVALID) {
        refuse(s, c, REFUSE_WRONG, m->request, result.why);
    } else if (result.applied) {
        refuse(s, c, REFUSE_FULL, m->request, "out of memory for the reply");
    } else {
        if (status == VEL_E_UNIQUE) index_conflict_free(error.conflict);
        enqueue(s, c, &s->calls, m);
    }
}

static void dispatch_message(vel_server *s, vel_connection *c, const vel_message *m) {
    atomic_add_relaxed(&s->requests, 1);
    if (s->stop_by) return;  /* connection_stop reports that it had no effect */
    if ((c->stage == STAGE_NEW) != (m->kind == FRAME_HELLO)) {
        refuse(s, c, REFUSE_WRONG, m->request,
               c->stage == STAGE_NEW ? "missing handshake" : "duplicate handshake");
        return;
    }
    if (m->kind == FRAME_CALL || m->kind >= FRAME_READ)
        mark_begin(mark_of(s, (uint32_t)(c - s->slots)), m->request);
    switch (m->kind) {
    case FRAME_HELLO:
        c->stage = STAGE_HANDSHAKE;
        enqueue(s, c, &s->control, m);
        break;
    case FRAME_CANCEL:
        enqueue(s, c, &s->control, m);
        break;
    case FRAME_MAILBOX:
        mail_open(s, c, m->request);
        break;
    case FRAME_CALL:
    case FRAME_READ:
    case FRAME_APPLY:
        if (needs_check(c->checked, m->kind)) enqueue(s, c, &s->calls, m);
        else if (deferred_precede(&c->deferred, m)) enqueue(s, c, writes_of(s, c), m);
        else handle_inline(s, c, m);
        break;
    default:
        refuse(s, c, REFUSE_WRONG, m->request, "unknown message type");
    }
}

static bool accepts_requests(const vel_connection *c) {
    return (c->stage == STAGE_NEW || c->stage == STAGE_OPEN) && c->open < OPEN_JOBS_MAX &&
           c->out.size - c->sent < OUT_MAX;
}

/* Process the messages in `bytes`. Returns the number of bytes consumed. */
static size_t process_messages(vel_server *s, vel_connection *c, const uint8_t *bytes,
                               size_t size) {
    const uint8_t *at = bytes, *end = bytes + size;
    vel_message m;
    const char *why;
    while (accepts_requests(c)) {
        vel_status status = frame_next(&c->reader, &at, end, &m, &why);
        if (status == VEL_END) break;
        if (status == VEL_OK) dispatch_message(s, c, &m);
        else if (why) refuse(s, c, REFUSE_WRONG, 0, why);
        else refuse(s, c, REFUSE_FULL, 0, "out of memory for the request");
    }
    size_t held = frame_reader_holds(&c->reader);
    s->held += held - c->held;
    c->held = held;
    if (s->held > HELD_MAX && held > RECEIVE_BYTES && c->stage == STAGE_OPEN)
        refuse(s, c, REFUSE_FULL, 0, "pending requests of all clients exceed 2 GiB");
    return (size_t)(at - bytes);
}

/* Process the input that was held back. */
static void process_buffered(vel_server *s, vel_connection *c) {
    c->taken += process_messages(s, c, c->in.data + c->taken, c->in.size - c->taken);
    if (c->taken == c->in.size) {
        buffer_free(&c->in);
        c->taken = 0;
    }
}

/* Receive once, for fairness: remaining input raises another event. Returns false if the connection
 * has ended. */
static bool receive(vel_server *s, vel_connection *c) {
    ssize_t size;
    do size = recv(c->fd, s->buffer, RECEIVE_BYTES, MSG_DONTWAIT);
    while (size < 0 && errno == EINTR);
    if (size < 0) return errno == EAGAIN || errno == EWOULDBLOCK;
    if (!size) return false;
    if (c->stage >= STAGE_ENDING) return true;  /* discard: unread input would cut off the reply */
    /* A long request takes several turns, so newer ones may have overtaken a failed write. */
    if (c->held && socket_has_hung_up(c->fd)) return false;
    if (c->timer_armed) c->since = clock_monotonic_ns();
    size_t used = process_messages(s, c, s->buffer, (size_t)size);
    if (used == (size_t)size || c->stage == STAGE_ENDING) return true;
    return !buffer_copy(&c->in, s->buffer + used, (size_t)size - used);
}

/* --- event handling --------------------------------------------------------------------------- */

/* Start or stop the stall timer, and update the events that the poller watches for. */
static void update_interest(vel_server *s, vel_connection *c) {
    bool has_output = c->out.size != 0;
    bool timer_armed = has_output || c->held || c->stage == STAGE_NEW || c->stage == STAGE_SHUT;
    if (timer_armed && !c->timer_armed) c->since = clock_monotonic_ns();
    s->timer_count += timer_armed;
    s->timer_count -= c->timer_armed;
    c->timer_armed = timer_armed;
    bool reads = (!c->in.size && accepts_requests(c)) || c->stage >= STAGE_ENDING;
    uint32_t interest = (reads ? POLLER_READ : 0) | (has_output ? POLLER_WRITE : 0);
    if (interest == c->watched) return;
    if (poller_watch(s->poller, c->fd, key_of(s, c), interest, true)) c->watched = interest;
    else connection_end(s, c);
}

/* After any change to a connection: send output, process buffered input and update the poller. */
static void make_progress(vel_server *s, vel_connection *c) {
    bool alive = send_out(c);
    while (alive && c->in.size && accepts_requests(c)) {
        process_buffered(s, c);
        alive = send_out(c);
    }
    if (c->stage == STAGE_ENDING && !c->out.size && !c->open) {
        alive = alive && !shutdown(c->fd, SHUT_WR);
        c->stage = STAGE_SHUT;
        c->since = clock_monotonic_ns();
    }
    if (alive) update_interest(s, c);
    else connection_end(s, c);
}

void connection_begin(vel_server *s, vel_connection *c) {
    mark_connect(mark_of(s, (uint32_t)(c - s->slots)), c->generation);
    c->watched = POLLER_READ;
    atomic_add_relaxed(&s->connection_count, 1);
    if (poller_watch(s->poller, c->fd, key_of(s, c), POLLER_READ, false)) update_interest(s, c);
    else connection_end(s, c);
}

void connection_serve(vel_server *s, vel_connection *c, uint32_t what) {
    if ((what & POLLER_READ) && !receive(s, c)) connection_end(s, c);
    else if (what == POLLER_ENDED) connection_end(s, c);
    else make_progress(s, c);
}

void connection_reply(vel_server *s, vel_connection *c, vel_job *job) {
    if (job->waits) {
        parked_begin(s, c, job);
        return;
    }
    if (job == c->parked) c->parked = NULL;
    if (!job->mail) c->open--;
    if (job->deferred) deferred_remove(&c->deferred);
    if (job->fault) {
        refuse(s, c, REFUSE_WRONG, job->request, job->fault);
    } else if (job->kind) {
        vel_status status =
            frame_put(&c->out, job->request, job->kind, job->reply.data, job->reply.size);
        if (status) refuse(s, c, REFUSE_FULL, job->request, "the reply is too large");
    }
    if (c->stage == STAGE_HANDSHAKE) {
        c->stage = job->kind == FRAME_WELCOME ? STAGE_OPEN : STAGE_ENDING;
        c->checked = job->checked;
    }
    job_free(job);
    make_progress(s, c);
}

void connection_stop(vel_server *s, vel_connection *c) {
    const vel_buffer *notice = &s->refusals[REFUSE_STOPPING];
    if (c->mail) mail_end(c->mail);
    parked_end(s, c);
    if (c->open || c->out.size || c->in.size || (c->mail && !mail_has_ended(c->mail))) return;
    if (!frame_put(&c->out, 0, FRAME_ERROR, notice->data, notice->size)) (void)send_out(c);
    connection_end(s, c);
}

void connection_check_time(vel_server *s, vel_connection *c, int64_t now) {
    int64_t limit = s->stall_timeout;
    if (c->stage == STAGE_NEW && limit > HANDSHAKE_NS) limit = HANDSHAKE_NS;
    if (c->stage == STAGE_SHUT && limit > SHUT_NS) limit = SHUT_NS;
    char name[80];
    if (!c->timer_armed || now - c->since < limit) return;
    if (c->stage != STAGE_SHUT) {
        vel_report(REPORT_WARNING, peer_name(c, name, sizeof name),
                   "connection closed: %s for %.0f seconds",
                   c->stage == STAGE_NEW ? "no handshake"
                   : c->out.size         ? "the client read no replies"
                                         : "an incomplete message stalled",
                   (double)limit / 1e9);
        atomic_add_relaxed(&s->refused, 1);
    }
    connection_end(s, c);
}
