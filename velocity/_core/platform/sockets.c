/* sockets.c: see sockets.h. */
#define _GNU_SOURCE
#include "platform/sockets.h"

#include <sys/socket.h>

#ifdef __linux__

void platform_inherit_options(int fd, int listener) {}

int platform_peer_pid(int fd) {
    struct ucred peer;
    socklen_t size = sizeof peer;
    return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) ? -1 : (int)peer.pid;
}

#else

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/un.h>

/* The interval and the count of keepalive probes are inherited, but the idle time is not. */
void platform_inherit_options(int fd, int listener) {
    int idle;
    socklen_t size = sizeof idle;
    if (!getsockopt(listener, IPPROTO_TCP, TCP_KEEPALIVE, &idle, &size))
        setsockopt(fd, IPPROTO_TCP, TCP_KEEPALIVE, &idle, size);
}

int platform_peer_pid(int fd) {
    pid_t pid;
    socklen_t size = sizeof pid;
    return getsockopt(fd, SOL_LOCAL, LOCAL_PEERPID, &pid, &size) ? -1 : (int)pid;
}

#endif
