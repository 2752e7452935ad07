/* exchange.c: see exchange.h. */
#include "serve/exchange.h"

#include <poll.h>
#include <sys/socket.h>
#include <sys/uio.h>

#ifndef MSG_NOSIGNAL
#define MSG_NOSIGNAL 0  /* Python ignores SIGPIPE */
#endif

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

int64_t frame_exchange(int fd, uint32_t request, uint8_t kind, const uint8_t *payload, size_t size,
                       int ms, vel_spin *spin, uint8_t *reply, size_t capacity) {
    uint8_t head[FRAME_HEAD];
    struct iovec parts[2] = {{head, sizeof head}, {(void *)(uintptr_t)payload, size}};
    frame_write_head(head, size, request, kind, false);
    /* A read can safely be resent, so it skips the check for a closed connection. */
    if ((kind != FRAME_READ && socket_has_input(fd)) || !send_all(fd, parts, ms)) return -1;
    /* A signal interrupts the wait, so that the caller can handle it. */
    if (!spin_until(spin, SPIN_SOCKET_NS, has_reply, &fd) && !wait_for(fd, POLLIN, ms)) return 0;
    ssize_t received = recv(fd, reply, capacity, MSG_DONTWAIT);
    return received > 0 ? received : 0;  /* the next receive sees the end of file again */
}
