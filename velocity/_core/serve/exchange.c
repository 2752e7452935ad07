/* exchange.c: see exchange.h. */
#include "serve/exchange.h"

#include <poll.h>
#include <sys/socket.h>
#include <sys/uio.h>

#define STACK_BYTES 4096u

bool socket_has_input(int fd) {
    uint8_t byte;
    return recv(fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT) >= 0 ||
           (errno != EAGAIN && errno != EWOULDBLOCK);
}

static bool wait_for(int fd, short what, int ms) {
    struct pollfd p = {.fd = fd, .events = what};
    return poll(&p, 1, ms) > 0;
}

static bool has_reply(void *fd) { return wait_for(*(const int *)fd, POLLIN, 0); }

static bool send_all(int fd, struct iovec parts[2], int ms) {
    struct msghdr message = {.msg_iov = parts, .msg_iovlen = 2};
    while (parts[0].iov_len + parts[1].iov_len) {
        ssize_t sent = sendmsg(fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent < 0 && errno == EINTR) continue;
        if (sent < 0 && ((errno != EAGAIN && errno != EWOULDBLOCK) || !wait_for(fd, POLLOUT, ms)))
            return false;
        for (int i = 0; i < 2 && sent > 0; i++) {
            size_t part = (size_t)sent < parts[i].iov_len ? (size_t)sent : parts[i].iov_len;
            parts[i].iov_base = (uint8_t *)parts[i].iov_base + part;
            parts[i].iov_len -= part;
            sent -= (ssize_t)part;
        }
    }
    return true;
}

/* The parts are joined first, so that a small frame is one record. */
static bool send_encrypted(client_socket to, const struct iovec parts[2], int ms) {
    uint8_t stack[2][STACK_BYTES];
    vel_buffer frame, records;
    buffer_borrow(&frame, stack[0], STACK_BYTES);
    buffer_borrow(&records, stack[1], STACK_BYTES);
    bool sent = !tls_ended(to.tls) && !buffer_append(&frame, parts[0].iov_base, parts[0].iov_len) &&
                !buffer_append(&frame, parts[1].iov_base, parts[1].iov_len) &&
                tls_encrypt(to.tls, frame.data, frame.size, &records) &&
                send_all(to.fd, (struct iovec[2]){{records.data, records.size}, {stack, 0}}, ms);
    buffer_free(&frame);
    buffer_free(&records);
    return sent;
}

/* The next receive sees the end of the input, or the filter's error, again. */
static void receive_once(client_socket from, vel_buffer *reply) {
    uint8_t records[2 * STACK_BYTES];
    ssize_t size = from.tls ? recv(from.fd, records, sizeof records, MSG_DONTWAIT)
                            : recv(from.fd, reply->data, reply->capacity, MSG_DONTWAIT);
    if (size <= 0) return;
    if (from.tls) (void)tls_decrypt(from.tls, records, (size_t)size, reply);
    else reply->size = (size_t)size;
}

bool frame_exchange(client_socket to, uint32_t request, uint8_t kind, const uint8_t *payload,
                    size_t size, int ms, vel_spin *spin, vel_buffer *reply) {
    uint8_t head[FRAME_HEAD];
    struct iovec parts[2] = {{head, sizeof head}, {(void *)(uintptr_t)payload, size}};
    frame_write_head(head, size, request, kind, false);
    /* A read can safely be resent, so it skips the check for a closed connection. */
    if (kind != FRAME_READ && socket_has_input(to.fd)) return false;
    if (!(to.tls ? send_encrypted(to, parts, ms) : send_all(to.fd, parts, ms))) return false;
    /* A signal interrupts the wait, so that the caller can handle it. */
    if (spin_until(spin, SPIN_SOCKET_NS, has_reply, &to.fd) || wait_for(to.fd, POLLIN, ms))
        receive_once(to, reply);
    return true;
}
