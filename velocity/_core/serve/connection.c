/* connection.c: see connection.h. */
#include "serve/connection.h"

#include "base/budget.h"
#include "index/index.h"

#include <sys/socket.h>
#include <unistd.h>

#define OPEN_JOBS_MAX 1024u                 /* queued requests per connection */
#define HELD_MAX ((size_t)2 << 30)          /* bytes of requests, over all connections */
#define HELD_MIN ((size_t)64 << 20)         /* under any memory limit; the largest document fits */
#define BURST_MAX ((size_t)1 << 20)         /* bytes of a burst at which its requests are paused */
#define SHUT_NS (2 * SECOND)                /* time for the client to read a final error */
#define QUIET_NS (SECOND / 2)               /* the same for a stop notice, from its last input */

static vel_job_queue *writes_of(vel_server *s, const vel_connection *c) {
    return &s->writes[slot_of(s, c) % WRITE_POOLS].queue;
}

/* --- closing ---------------------------------------------------------------------------------- */

void connection_end(vel_server *s, vel_connection *c) {
    parked_end(s, c);
    poller_remove(s->poller, c->fd, key_of(s, c));
    fork_lock();
    close(c->fd);
    atomic_set_release(&c->fd, -1);
    fork_unlock();
    if (c->mail) mail_end(c->mail);
    uint32_t generation = __atomic_fetch_add(&c->generation, 1, __ATOMIC_SEQ_CST);
    vel_job *job = c->stage != STAGE_NEW || c->secured ? job_new(0, EVENT_ENDED, NULL, 0) : NULL;
    if (job) {
        job->slot = slot_of(s, c);
        job->generation = generation;
        job_queue_put(&s->control, job);
    }
    burst_free(s, c->burst.paused);
    burst_free(s, c->burst.next);
    s->handshakes -= !c->admitted;
    s->held -= c->held;
    s->timer_count -= c->timer_armed;
    atomic_add_relaxed(&s->connection_count, -1);
    frame_reader_free(&c->reader);
    buffer_free(&c->in);
    output_free(&c->out);
    tls_free(c->tls);
    size_t kept = offsetof(vel_connection, stage);
    memset((uint8_t *)c + kept, 0, sizeof *c - kept);
}

void connection_warn(vel_server *s, const vel_connection *c, const char *cause) {
    char event[ORIGIN_SIZE + 32];
    snprintf(event, sizeof event, "%s: connection closed", c->origin);
    server_warn(s, event, cause);
    atomic_add_relaxed(&s->refused, 1);
}

static void put_refusal(vel_server *s, vel_connection *c, server_refusal how, uint32_t request) {
    const vel_buffer *payload = &s->options.refusals[how];
    (void)frame_put(&c->out.frames, request, FRAME_ERROR, payload->data, payload->size);
}

static void refuse(vel_server *s, vel_connection *c, server_refusal how, uint32_t request,
                   const char *why) {
    connection_warn(s, c, why);
    put_refusal(s, c, how, request);
    c->stage = STAGE_ENDING;
}

/* --- requests --------------------------------------------------------------------------------- */

void connection_adopt(vel_server *s, vel_connection *c, vel_job *job) {
    job->slot = slot_of(s, c);
    job->generation = c->generation;
    job->roles = c->roles;
    s->held += job->held;
    c->open++;
}

/* Put a job in a queue, or park it if that is NULL. */
static void put_job(vel_server *s, vel_connection *c, vel_job_queue *queue, vel_job *job) {
    connection_adopt(s, c, job);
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

static void forward(vel_server *s, vel_connection *c, const vel_message *m) {
    vel_job *job = job_new(m->request, m->kind, m->payload, m->size);
    c->multiplexed |= m->kind == FRAME_CALL && m->request == REQUEST_MULTIPLEX;
    if (job && burst_add(s, c, job)) return;
    if (job) job_free(job);
    refuse(s, c, REFUSE_FULL, m->request, "out of memory for the request");
}

/* Move the reply that begins at `at` into a new job. Returns NULL, and closes the connection, if
 * out of memory. */
static vel_job *hold_reply(vel_server *s, vel_connection *c, const vel_message *m, size_t at) {
    vel_job *job = job_new(m->request, m->kind, m->payload, m->size);
    size_t from = at + FRAME_HEAD;
    vel_buffer *out = &c->out.frames;
    bool held = job && !buffer_copy(&job->reply, out->data + from, out->size - from);
    out->size = at;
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
        (void)frame_end(&c->out.frames, at, m->request,
                        m->kind == FRAME_CALL ? FRAME_RESULT : m->kind);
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
    status = frame_begin(&c->out.frames, &at);
    if (!status) {
        mark_enter(mark_of(s, slot_of(s, c)));
        status =
            server_handle(s, m, c->roles, MODE_NONBLOCK, &c->out.frames, &result, &timing, &error);
        mark_leave();
        if (status) c->out.frames.size = at;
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
    if (s->stop_by) {  /* see connection_stop */
        if (c->multiplexed) put_refusal(s, c, REFUSE_STOPPING, m->request);
        return;
    }
    if (c->stage == STAGE_NEW) {
        if (m->kind != FRAME_HELLO && !(m->kind == FRAME_PEER && s->options.forwards))
            refuse(s, c, REFUSE_WRONG, m->request, "missing handshake");
        else if (!handshake_receive(s, c, m))
            refuse(s, c, REFUSE_FULL, m->request, "out of memory or descriptors");
        return;
    }
    if (m->kind == FRAME_CALL || m->kind >= FRAME_READ)
        mark_begin(mark_of(s, slot_of(s, c)), m->request);
    switch (m->kind) {
    case FRAME_HELLO:
        refuse(s, c, REFUSE_WRONG, m->request, "duplicate handshake");
        break;
    case FRAME_CANCEL:  /* only a disconnect stops a call */
        break;
    case FRAME_MAILBOX:
        mail_open(s, c, m->request);
        break;
    case FRAME_CALL:
    case FRAME_READ:
    case FRAME_APPLY:
        if (s->options.forwards) forward(s, c, m);
        else if (deferred_precede(&c->deferred, m)) enqueue(s, c, writes_of(s, c), m);
        else handle_inline(s, c, m);
        break;
    default:
        refuse(s, c, REFUSE_WRONG, m->request, "unknown message type");
    }
}

static bool accepts_requests(const vel_connection *c) {
    return (c->stage == STAGE_NEW || c->stage == STAGE_OPEN) && c->open < OPEN_JOBS_MAX &&
           !output_is_backlogged(&c->out, OUT_MAX) && c->burst.bytes < BURST_MAX;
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
        c->pipelined |= c->open || at < end || output_is_pending(&c->out);
        if (status == VEL_OK) dispatch_message(s, c, &m);
        else if (why) refuse(s, c, REFUSE_WRONG, 0, why);
        else refuse(s, c, REFUSE_FULL, 0, "out of memory for the request");
    }
    size_t held = frame_reader_holds(&c->reader);
    s->held += held - c->held;
    c->held = held;
    bool is_full = s->held > HELD_MIN && s->held > budget_of(HELD_MAX, 4);
    if (is_full && held > RECEIVE_BYTES && c->stage == STAGE_OPEN)
        refuse(s, c, REFUSE_FULL, 0,
               "pending requests of all clients exceed 2 GiB or a quarter of the memory limit");
    if (held > RECEIVE_BYTES && c->stage == STAGE_NEW)
        refuse(s, c, REFUSE_WRONG, 0, "the handshake is too large");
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

/* --- the socket. Each function returns false if the connection has ended. --------------------- */

/* Restart the stall timer. A handshake has one deadline, however slowly it proceeds. */
static void note_progress(vel_connection *c) {
    if (c->timer_armed && c->admitted) c->since = clock_monotonic_ns();
}

static bool send_out(vel_connection *c) {
    int64_t sent = c->stage == STAGE_GONE ? -1 : output_send(&c->out, c->fd, c->tls);
    if (sent > 0) note_progress(c);
    return sent >= 0;
}

static bool consume(vel_server *s, vel_connection *c, const uint8_t *bytes, size_t size) {
    size_t used = process_messages(s, c, bytes, size);
    if (used == size || c->stage >= STAGE_ENDING) return true;
    return !buffer_copy(&c->in, bytes + used, size - used);
}

/* Requests that arrive together with an error or a close_notify are discarded. */
static bool consume_records(vel_server *s, vel_connection *c, size_t size) {
    s->decrypted.size = 0;
    bool open = tls_decrypt(c->tls, s->buffer, size, &s->decrypted);
    if (!(open && c->admitted) && !tls_encrypt(c->tls, NULL, 0, &c->out.records)) return false;
    if (open) return !s->decrypted.size || consume(s, c, s->decrypted.data, s->decrypted.size);
    const tls_end *end = tls_ended(c->tls);
    if (!end->reason) return false;
    char cause[VEL_WHAT_MAX];
    snprintf(cause, sizeof cause, "%s%s%s", end->reason, end->verify_code ? ": " : "",
             end->verify_code ? end->verify_message : "");
    connection_warn(s, c, cause);
    c->stage = STAGE_ENDING;  /* so that the client can read the alert */
    return true;
}

/* Receive once, for fairness: remaining input raises another event. */
static bool receive(vel_server *s, vel_connection *c) {
    ssize_t size;
    do size = recv(c->fd, s->buffer, RECEIVE_BYTES, MSG_DONTWAIT);
    while (size < 0 && errno == EINTR);
    if (size < 0) return errno == EAGAIN || errno == EWOULDBLOCK;
    if (!size) return false;
    if (c->notified) note_progress(c);
    if (c->stage >= STAGE_ENDING) return true;  /* discard: unread input would cut off the reply */
    /* A long request takes several turns, so newer ones may have overtaken a failed write. */
    if (c->held && c->admitted && socket_has_hung_up(c->fd)) return false;
    note_progress(c);
    return c->tls ? consume_records(s, c, (size_t)size) : consume(s, c, s->buffer, (size_t)size);
}

/* --- event handling --------------------------------------------------------------------------- */

/* Start or stop the stall timer, and update the events that the poller watches for. */
static void update_interest(vel_server *s, vel_connection *c) {
    bool has_output = output_is_pending(&c->out);
    bool reads = (!c->in.size && accepts_requests(c)) || c->stage >= STAGE_ENDING;
    bool timer_armed =
        has_output || (c->held && reads) || c->stage == STAGE_NEW || c->stage == STAGE_SHUT;
    if (timer_armed && !c->timer_armed) c->since = clock_monotonic_ns();
    s->timer_count += timer_armed;
    s->timer_count -= c->timer_armed;
    c->timer_armed = timer_armed;
    uint32_t interest = (reads ? POLLER_READ : 0) | (has_output ? POLLER_WRITE : 0);
    /* The requests of a client that has hung up must not begin. Only one without TLS may close its
     * side and then read its replies. */
    if (c->admitted && (!reads || c->secured)) interest |= POLLER_ENDED;
    if (interest == c->watched) return;
    if (poller_watch(s->poller, c->fd, key_of(s, c), interest, true)) c->watched = interest;
    else connection_end(s, c);
}

void connection_advance(vel_server *s, vel_connection *c) {
    bool alive = send_out(c);
    while (alive && c->in.size && accepts_requests(c)) {
        process_buffered(s, c);
        alive = send_out(c);
    }
    if (alive) burst_submit(s, c);
    if (c->stage == STAGE_ENDING && !output_is_pending(&c->out) && !c->open) {
        alive = alive && !shutdown(c->fd, SHUT_WR);
        c->stage = STAGE_SHUT;
        c->since = clock_monotonic_ns();
    }
    if (alive) update_interest(s, c);
    else connection_end(s, c);
}

void connection_begin(vel_server *s, vel_connection *c) {
    mark_connect(mark_of(s, slot_of(s, c)), c->generation);
    c->watched = POLLER_READ;
    atomic_add_relaxed(&s->connection_count, 1);
    s->handshakes++;
    bool begun = (!c->secured || handshake_secure(s, c)) &&
                 poller_watch(s->poller, c->fd, key_of(s, c), POLLER_READ, false);
    if (begun) update_interest(s, c);
    else connection_end(s, c);
}

void connection_serve(vel_server *s, vel_connection *c, uint32_t what) {
    bool ended = what & POLLER_ENDED && (c->watched & POLLER_ENDED || !(what & POLLER_READ));
    if (ended || (what & POLLER_READ && !receive(s, c))) connection_end(s, c);
    else connection_advance(s, c);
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
        vel_status status = output_put(&c->out, job->request, job->kind, &job->reply);
        if (status) refuse(s, c, REFUSE_FULL, job->request, "the reply is too large");
    }
    if (job->arrival) handshake_continue(s, c, job);
    job_free(job);
}

void connection_stop(vel_server *s, vel_connection *c) {
    if (c->mail) mail_end(c->mail);
    parked_end(s, c);
    bool busy = c->open || c->in.size || (c->mail && !mail_has_ended(c->mail));
    if (!c->notified && (c->multiplexed || !busy)) {
        c->notified = true;
        if (c->stage != STAGE_SHUT) put_refusal(s, c, REFUSE_STOPPING, 0);
        if (c->stage == STAGE_OPEN && !c->multiplexed) c->stage = STAGE_ENDING;
        connection_advance(s, c);
    }
    if (!c->notified || c->multiplexed || output_is_pending(&c->out)) return;
    /* Input after the close resets the connection, which can discard the replies and the notice. */
    if (!c->pipelined || clock_monotonic_ns() - c->since >= QUIET_NS) connection_end(s, c);
}

void connection_check_time(vel_server *s, vel_connection *c, int64_t now) {
    int64_t limit = c->stage == STAGE_NEW ? s->options.handshake_timeout : s->options.stall_timeout;
    if (c->stage == STAGE_SHUT && limit > SHUT_NS) limit = SHUT_NS;
    if (!c->timer_armed || now - c->since < limit) return;
    if (c->stage != STAGE_SHUT) {
        char cause[80];
        snprintf(cause, sizeof cause, "%s for %.0f seconds",
                 c->stage == STAGE_NEW        ? "no handshake"
                 : output_is_pending(&c->out) ? "the client read no replies"
                                              : "an incomplete message stalled",
                 (double)limit / 1e9);
        connection_warn(s, c, cause);
    }
    connection_end(s, c);
}
