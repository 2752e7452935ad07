/* exchange.c: see exchange.h. */
#include "serve/client/exchange.h"

#include <poll.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/time.h>

#define STACK_BYTES 8192u
#define RECENT_NS ((int64_t)500000)  /* about a round trip in a local network */

static bool would_block(void) { return errno == EAGAIN || errno == EWOULDBLOCK; }

bool socket_has_input(int fd) {
    uint8_t byte;
    return recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) >= 0 || !would_block();
}

/* --- the socket's mode ------------------------------------------------------------------------ */

static void set_blocking(exchange_state *state, int fd, bool blocking) {
    int nonblocking = !blocking;
    if (state->blocking != blocking && !ioctl(fd, FIONBIO, &nonblocking))
        state->blocking = blocking;
}

/* Sends get the timeout too, for systems on which they ignore MSG_DONTWAIT. */
static bool set_timeout(exchange_state *state, int fd, int ms) {
    if (ms < 1) ms = 1;  /* 0 would disable it */
    if (state->timeout_ms == ms) return true;
    struct timeval timeout = {.tv_sec = ms / 1000, .tv_usec = ms % 1000 * 1000};
    if (setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) ||
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout))
        return false;
    state->timeout_ms = ms;
    return true;
}

void exchange_unblock(exchange_state *state, int fd) { set_blocking(state, fd, false); }

/* --- sending ---------------------------------------------------------------------------------- */

static bool send_all(int fd, const vel_buffer *bytes, int ms) {
    struct pollfd writable = {.fd = fd, .events = POLLOUT};
    for (size_t at = 0; at < bytes->size;) {
        ssize_t sent = send(fd, bytes->data + at, bytes->size - at, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent >= 0) at += (size_t)sent;
        else if (errno != EINTR && (!would_block() || poll(&writable, 1, ms) <= 0)) return false;
    }
    return true;
}

static bool send_encrypted(client_socket to, const vel_buffer *frame, int ms) {
    uint8_t stack[STACK_BYTES];
    vel_buffer records;
    buffer_borrow(&records, stack, sizeof stack);
    bool sent = !tls_ended(to.tls) && tls_encrypt(to.tls, frame->data, frame->size, &records) &&
                send_all(to.fd, &records, ms);
    buffer_free(&records);
    return sent;
}

static bool send_frame(client_socket to, const vel_message *m, int ms) {
    uint8_t stack[STACK_BYTES];
    vel_buffer frame;
    buffer_borrow(&frame, stack, sizeof stack);
    bool sent = !frame_put(&frame, m->request, m->kind, m->payload, m->size) &&
                (to.tls ? send_encrypted(to, &frame, ms) : send_all(to.fd, &frame, ms));
    buffer_free(&frame);
    return sent;
}

/* --- receiving -------------------------------------------------------------------------------- */

static bool has_reply(void *fd) {
    struct pollfd readable = {.fd = *(const int *)fd, .events = POLLIN};
    return poll(&readable, 1, 0) > 0;
}

/* The next receive sees the end of the input, or the filter's error, again. A signal interrupts
 * the wait, so that the caller can handle it. */
static void receive_once(client_socket from, vel_buffer *reply) {
    uint8_t records[STACK_BYTES];
    ssize_t size = from.tls ? recv(from.fd, records, sizeof records, 0)
                            : recv(from.fd, reply->data, reply->capacity, 0);
    if (size <= 0) return;
    if (from.tls) (void)tls_decrypt(from.tls, records, (size_t)size, reply);
    else reply->size = (size_t)size;
}

bool frame_exchange(client_socket to, uint32_t request, uint8_t kind, const uint8_t *payload,
                    size_t size, int ms, exchange_state *state, vel_buffer *reply) {
    vel_message message = {.request = request, .kind = kind, .payload = payload, .size = size};
    int64_t now = clock_monotonic_ns();
    bool was_idle = now - state->began_at > RECENT_NS;
    state->began_at = now;
    /* A write to a closed connection has an unknown outcome, whereas a read can be resent. The
     * reply to a recent request has shown that the connection is open. */
    if (kind != FRAME_READ && was_idle && socket_has_input(to.fd)) return false;
    if (!send_frame(to, &message, ms)) return false;
    bool has_arrived = spin_until(&state->spin, SPIN_SOCKET_NS, has_reply, &to.fd);
    if (!has_arrived && set_timeout(state, to.fd, ms)) set_blocking(state, to.fd, true);
    receive_once(to, reply);
    return true;
}
