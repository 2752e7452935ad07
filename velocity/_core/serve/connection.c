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

#define OPEN_MAX_OF_ONE 1024u               /* requests in lanes */
#define OUT_MAX ((size_t)1 << 20)           /* bytes owed; then its next requests wait */
#define HELD_MAX ((size_t)2 << 30)          /* bytes of requests of all connections */
#define GREETING_NS ((int64_t)10000000000)  /* a new connection greets within this */
#define SHUT_NS ((int64_t)2000000000)       /* time to read a refusal */
#define KEPT_BYTES ((size_t)256 << 10)      /* of an empty buffer */

#ifndef MSG_NOSIGNAL
#define MSG_NOSIGNAL 0  /* SO_NOSIGPIPE does it there (server.c) */
#endif

/* --- the end ---------------------------------------------------------------------------------- */

void connection_end(vel_server *s, vel_connection *c) {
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
    s->awaited_count -= c->awaited;
    atomic_add_relaxed(&s->connection_count, -1);
    frame_reader_free(&c->reader);
    buffer_free(&c->in);
    buffer_free(&c->out);
    *c = (vel_connection){.fd = -1, .generation = c->generation + 1, .mail = c->mail};
}

/* Who is at the other end, for the log. */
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
    return "client on this machine";
}

static void refuse(vel_server *s, vel_connection *c, server_refusal how, uint32_t request,
                   const char *why) {
    char name[80];
    const vel_buffer *payload = &s->refusals[how];
    vel_report(REPORT_WARNING, peer_name(c, name, sizeof name), "%s; the connection was ended",
               why);
    atomic_add_relaxed(&s->refused, 1);
    (void)frame_put(&c->out, request, FRAME_ERROR, payload->data, payload->size);
    c->stage = STAGE_ENDING;
}

/* --- sending ---------------------------------------------------------------------------------- */

/* Send what is owed. False: the connection is broken. */
static bool send_out(vel_connection *c) {
    bool moved = false;
    while (c->sent < c->out.size) {
        ssize_t sent = send(c->fd, c->out.data + c->sent, c->out.size - c->sent,
                            MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent < 0 && errno == EINTR) continue;
        if (sent < 0 && (errno == EAGAIN || errno == EWOULDBLOCK)) break;
        if (sent < 0) return false;
        c->sent += (size_t)sent;
        moved = true;
    }
    if (moved && c->awaited) c->since = clock_monotonic_ns();
    if (c->sent == c->out.size) {
        c->sent = c->out.size = 0;
        if (c->out.capacity > KEPT_BYTES) buffer_free(&c->out);
    }
    return true;
}

/* --- requests --------------------------------------------------------------------------------- */

static void put_job(vel_server *s, vel_connection *c, vel_job_queue *queue, vel_job *job) {
    job->slot = (uint32_t)(c - s->slots);
    job->generation = c->generation;
    s->held += job->held;
    c->open++;
    job_queue_put(queue, job);
}

static void hand_over(vel_server *s, vel_connection *c, vel_job_queue *queue,
                      const vel_message *m) {
    vel_job *job = job_new(m->request, m->kind, m->payload, m->size);
    if (!job) refuse(s, c, REFUSE_FULL, m->request, "there was no memory for its request");
    else put_job(s, c, queue, job);
}

/* Let the answer that begins at `at` wait for the disk. */
static void wait_for_sync(vel_server *s, vel_connection *c, const vel_message *m, size_t at,
                          uint64_t seq) {
    vel_job *job = job_new(m->request, m->kind, m->payload, m->size);
    size_t from = at + FRAME_HEAD;
    if (!job || buffer_copy(&job->reply, c->out.data + from, c->out.size - from)) {
        if (job) job_free(job);
        engine_leave(s->handler->engine);
        c->out.size = at;
        refuse(s, c, REFUSE_FULL, m->request, "there was no memory for its answer");
        return;
    }
    c->out.size = at;
    job->seq = seq;
    job->synced = true;
    put_job(s, c, &s->synced, job);
}

/* Read or write documents here and now. What takes long is left to others, and what fails is
 * repeated where errors can be raised. */
static void answer_now(vel_server *s, vel_connection *c, const vel_message *m) {
    vel_engine *e = s->handler->engine;
    handler_result notes;
    vel_error error;
    size_t at;
    error_begin(&error);
    vel_status status = engine_enter(e);
    if (status) {
        hand_over(s, c, &s->calls, m);
        return;
    }
    status = frame_begin(&c->out, &at);
    if (!status) {
        mark_enter(mark_of(s, (uint32_t)(c - s->slots)));
        status = handle_request(s->handler, m->kind, m->payload, m->size, true, &c->out, &notes,
                                &error);
        mark_leave();
        if (status) c->out.size = at;
        else if (notes.seq && e->options.sync_writes) {
            wait_for_sync(s, c, m, at, notes.seq);
            return;
        }
    }
    engine_leave(e);
    if (!status) {
        /* It cannot fail: messages are bounded where they are made. */
        (void)frame_end(&c->out, at, m->request, m->kind);
    } else if (status == VEL_BUSY) {
        hand_over(s, c, &s->slow, m);
    } else if (status == VEL_E_INVALID) {
        refuse(s, c, REFUSE_WRONG, m->request, notes.why);
    } else if (notes.applied) {
        refuse(s, c, REFUSE_FULL, m->request, "there was no memory for its answer");
    } else {
        if (status == VEL_E_UNIQUE) index_conflict_free(error.conflict);
        hand_over(s, c, &s->calls, m);
    }
}

static void take_message(vel_server *s, vel_connection *c, const vel_message *m) {
    atomic_add_relaxed(&s->requests, 1);
    if (s->stop_by) return;  /* connection_stop reports that it had no effect */
    if ((c->stage == STAGE_NEW) != (m->kind == FRAME_HELLO)) {
        refuse(s, c, REFUSE_WRONG, m->request,
               c->stage == STAGE_NEW ? "it did not greet first" : "it greeted twice");
        return;
    }
    if (m->kind == FRAME_CALL || m->kind >= FRAME_READ)
        mark_begin(mark_of(s, (uint32_t)(c - s->slots)), m->request);
    switch (m->kind) {
    case FRAME_HELLO:
        c->stage = STAGE_GREETED;
        hand_over(s, c, &s->control, m);
        break;
    case FRAME_CANCEL:
        hand_over(s, c, &s->control, m);
        break;
    case FRAME_CALL:
        hand_over(s, c, &s->calls, m);
        break;
    case FRAME_MAILBOX:
        mail_open(s, c, m->request);
        break;
    case FRAME_READ:
    case FRAME_APPLY:
        answer_now(s, c, m);
        break;
    default:
        refuse(s, c, REFUSE_WRONG, m->request, "it sent a message of unknown kind");
    }
}

static bool may_take(const vel_connection *c) {
    return (c->stage == STAGE_NEW || c->stage == STAGE_OPEN) && c->open < OPEN_MAX_OF_ONE &&
           c->out.size - c->sent < OUT_MAX;
}

/* Take messages from the bytes; returns how many were used up. */
static size_t take_messages(vel_server *s, vel_connection *c, const uint8_t *bytes, size_t size) {
    const uint8_t *at = bytes, *end = bytes + size;
    vel_message m;
    const char *why;
    while (may_take(c)) {
        vel_status status = frame_next(&c->reader, &at, end, &m, &why);
        if (status == VEL_END) break;
        if (status == VEL_OK) take_message(s, c, &m);
        else if (why) refuse(s, c, REFUSE_WRONG, 0, why);
        else refuse(s, c, REFUSE_FULL, 0, "there was no memory for its request");
    }
    size_t held = frame_reader_holds(&c->reader);
    s->held += held - c->held;
    c->held = held;
    if (s->held > HELD_MAX && held > RECEIVE_BYTES && c->stage == STAGE_OPEN)
        refuse(s, c, REFUSE_FULL, 0, "the requests of all clients take more than 2 GiB");
    return (size_t)(at - bytes);
}

/* Take what had to wait. */
static void take_waiting(vel_server *s, vel_connection *c) {
    c->taken += take_messages(s, c, c->in.data + c->taken, c->in.size - c->taken);
    if (c->taken == c->in.size) {
        buffer_free(&c->in);
        c->taken = 0;
    }
}

/* Receive once; what is left comes with the next event, after the others' turn. False: it has
 * ended. */
static bool receive(vel_server *s, vel_connection *c) {
    ssize_t size;
    do size = recv(c->fd, s->buffer, RECEIVE_BYTES, MSG_DONTWAIT);
    while (size < 0 && errno == EINTR);
    if (size < 0) return errno == EAGAIN || errno == EWOULDBLOCK;
    if (!size) return false;
    if (c->stage >= STAGE_ENDING) return true;  /* unread bytes would cut off our last answer */
    if (c->awaited) c->since = clock_monotonic_ns();
    size_t used = take_messages(s, c, s->buffer, (size_t)size);
    if (used == (size_t)size || c->stage == STAGE_ENDING) return true;
    return !buffer_copy(&c->in, s->buffer + used, (size_t)size - used);
}

/* --- turns ------------------------------------------------------------------------------------ */

/* Note whether something is expected of it, and watch for what it needs. */
static void settle(vel_server *s, vel_connection *c) {
    bool owed = c->out.size != 0;
    bool awaited = owed || c->held || c->stage == STAGE_NEW || c->stage == STAGE_SHUT;
    if (awaited && !c->awaited) c->since = clock_monotonic_ns();
    s->awaited_count += awaited;
    s->awaited_count -= c->awaited;
    c->awaited = awaited;
    bool reads = (!c->in.size && may_take(c)) || c->stage >= STAGE_ENDING;
    uint32_t wanted = (reads ? POLLER_READ : 0) | (owed ? POLLER_WRITE : 0);
    if (wanted == c->watched) return;
    if (poller_watch(s->poller, c->fd, key_of(s, c), wanted, true)) c->watched = wanted;
    else connection_end(s, c);
}

/* After anything that may have changed it: send, go on with what waited, and settle. */
static void go_on(vel_server *s, vel_connection *c) {
    bool alive = send_out(c);
    while (alive && c->in.size && may_take(c)) {
        take_waiting(s, c);
        alive = send_out(c);
    }
    if (c->stage == STAGE_ENDING && !c->out.size && !c->open) {
        alive = alive && !shutdown(c->fd, SHUT_WR);
        c->stage = STAGE_SHUT;
        c->since = clock_monotonic_ns();
    }
    if (alive) settle(s, c);
    else connection_end(s, c);
}

void connection_begin(vel_server *s, vel_connection *c) {
    mark_connect(mark_of(s, (uint32_t)(c - s->slots)), c->generation);
    c->watched = POLLER_READ;
    atomic_add_relaxed(&s->connection_count, 1);
    if (poller_watch(s->poller, c->fd, key_of(s, c), POLLER_READ, false)) settle(s, c);
    else connection_end(s, c);
}

void connection_serve(vel_server *s, vel_connection *c, uint32_t what) {
    if ((what & POLLER_READ) && !receive(s, c)) connection_end(s, c);
    else if (what == POLLER_ENDED) connection_end(s, c);
    else go_on(s, c);
}

void connection_reply(vel_server *s, vel_connection *c, vel_job *job) {
    if (!job->mail) c->open--;
    if (job->fault) {
        refuse(s, c, REFUSE_WRONG, job->request, job->fault);
    } else if (job->kind) {
        vel_status status =
            frame_put(&c->out, job->request, job->kind, job->reply.data, job->reply.size);
        if (status) refuse(s, c, REFUSE_FULL, job->request, "its answer is too large");
    }
    if (c->stage == STAGE_GREETED)
        c->stage = job->kind == FRAME_WELCOME ? STAGE_OPEN : STAGE_ENDING;
    job_free(job);
    go_on(s, c);
}

void connection_stop(vel_server *s, vel_connection *c) {
    const vel_buffer *notice = &s->refusals[REFUSE_STOPPING];
    if (c->mail) mail_end(c->mail);
    if (c->open || c->out.size || c->in.size || (c->mail && !mail_has_ended(c->mail))) return;
    if (!frame_put(&c->out, 0, FRAME_ERROR, notice->data, notice->size)) (void)send_out(c);
    connection_end(s, c);
}

void connection_check_time(vel_server *s, vel_connection *c, int64_t now) {
    int64_t limit = s->stall_timeout;
    if (c->stage == STAGE_NEW && limit > GREETING_NS) limit = GREETING_NS;
    if (c->stage == STAGE_SHUT && limit > SHUT_NS) limit = SHUT_NS;
    char name[80];
    if (!c->awaited || now - c->since < limit) return;
    if (c->stage != STAGE_SHUT) {
        vel_report(REPORT_WARNING, peer_name(c, name, sizeof name),
                   "%s for %.0f seconds; the connection was ended",
                   c->stage == STAGE_NEW ? "it said nothing"
                   : c->out.size         ? "it did not read its answers"
                                         : "it stood still within a message",
                   (double)limit / 1e9);
        atomic_add_relaxed(&s->refused, 1);
    }
    connection_end(s, c);
}
