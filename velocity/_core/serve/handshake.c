/* handshake.c: takes a connection from its acceptance to its first request. See connection.h. */
#include "serve/connection.h"

#include "value/value_write.h"

#include <fcntl.h>

#define HELLO_HEAD 28u   /* bytes: the magic, two versions and the client's id */
#define WELCOME_HEAD 4u  /* bytes: the version and zero. The body's count of fields follows */

/* A job for the `control` queue, with the connection's origin. NULL if out of memory. */
static vel_job *event_of(const vel_connection *c, const vel_message *m) {
    vel_job *job = job_new(m->request, m->kind, m->payload, m->size);
    if (!job) return NULL;
    if (!(job->arrival = calloc(1, sizeof *job->arrival))) {
        job_free(job);
        return NULL;
    }
    *job->arrival = (vel_arrival){.secured = c->secured, .socket = -1, .relay = -1};
    memcpy(job->arrival->origin, c->origin, ORIGIN_SIZE);
    return job;
}

static void await_reply(vel_server *s, vel_connection *c, vel_job *job, connection_stage stage) {
    c->stage = (uint8_t)stage;
    connection_adopt(s, c, job);
    job_queue_put(&s->control, job);
}

static void admit(vel_server *s, vel_connection *c) {
    c->stage = STAGE_OPEN;
    c->admitted = true;
    s->handshakes--;
}

bool handshake_secure(vel_server *s, vel_connection *c) {
    vel_job *job = event_of(c, &(vel_message){.kind = EVENT_ACCEPTED});
    if (!job) return false;
    await_reply(s, c, job, STAGE_SECURING);
    return true;
}

/* Give the client's socket to Python, and serve a socket that leads to its relay instead. */
static bool begin_relay(vel_server *s, vel_connection *c) {
    vel_job *job = event_of(c, &(vel_message){.kind = EVENT_RELAY});
    if (!job) return false;
    if (!accept_relay(s, c, job->arrival)) {
        job_free(job);
        return false;
    }
    await_reply(s, c, job, STAGE_SECURING);
    return true;
}

static uint8_t *field_write(uint8_t *p, const char *name, uint32_t value) {
    size_t size = strlen(name);
    p = varint_write(varint_write(p, 0), (uint32_t)size);
    memcpy(p, name, size);
    return int_write(p + size, value);
}

/* Whether the options of a HELLO have `types`. Python refuses a client without it. */
static bool announces_types(const vel_message *m) {
    vel_fields it;
    vel_field f;
    if (fields_begin(&it, m->payload + HELLO_HEAD, m->size - HELLO_HEAD)) return false;
    while (!fields_next(&it, &f))
        if (!f.number && equals((span){f.name, f.name + f.name_size}, "types"))
            return *f.value == TAG_TRUE;
    return false;
}

/* Send the prepared WELCOME, with the connection's request mark. Returns false if Python must
 * answer. The client's other options do not apply to a shared directory. */
static bool welcome(vel_server *s, vel_connection *c, const vel_message *m) {
    const vel_buffer *prepared = &s->options.welcome;
    if (!prepared->size || m->size < HELLO_HEAD || memcmp(m->payload, "VELWIRE1", 8)) return false;
    uint16_t version = load_u16(prepared->data);
    if (version < load_u16(m->payload + 8) || version > load_u16(m->payload + 10)) return false;
    if (!announces_types(m)) return false;
    vel_buffer *out = &c->out.frames;
    size_t at;
    if (buffer_reserve(out, FRAME_HEAD + prepared->size + 64) || frame_begin(out, &at))
        return false;
    uint8_t *p = memcpy(out->data + out->size, prepared->data, prepared->size);
    p[WELCOME_HEAD] += 2;
    p = field_write(p + prepared->size, "place", slot_of(s, c));
    out->size = (size_t)(field_write(p, "turn", c->generation) - out->data);
    (void)frame_end(out, at, m->request, FRAME_WELCOME);
    c->roles = NULL;
    admit(s, c);
    return true;
}

/* Give the socket and its filter to the job. */
static bool hand_over(vel_connection *c, vel_arrival *to) {
    if (output_is_pending(&c->out) || (to->socket = fcntl(c->fd, F_DUPFD_CLOEXEC, 0)) < 0)
        return false;
    to->tls = c->tls;
    c->tls = NULL;
    return true;
}

bool handshake_receive(vel_server *s, vel_connection *c, const vel_message *m) {
    bool is_peer = m->kind == FRAME_PEER;
    if (!is_peer && welcome(s, c, m)) return true;
    vel_job *job = event_of(c, m);
    if (!job) return false;
    if ((c->tls && !tls_peer_names(c->tls, &job->arrival->names)) ||
        (is_peer && !hand_over(c, job->arrival))) {
        job_free(job);
        return false;
    }
    await_reply(s, c, job, is_peer ? STAGE_GONE : STAGE_HANDSHAKE);
    return true;
}

void handshake_continue(vel_server *s, vel_connection *c, vel_job *job) {
    if (c->stage == STAGE_SECURING && job->arrival->wants_relay) {
        if (!begin_relay(s, c)) c->stage = STAGE_GONE;
    } else if (c->stage == STAGE_SECURING) {
        c->tls = job->arrival->tls;
        job->arrival->tls = NULL;
        c->stage = c->tls || job->arrival->relayed ? STAGE_NEW : STAGE_GONE;
    } else if (c->stage == STAGE_HANDSHAKE && job->kind == FRAME_WELCOME) {
        c->roles = job->roles;
        admit(s, c);
    } else if (c->stage == STAGE_HANDSHAKE) {
        c->stage = STAGE_ENDING;
    }
}
