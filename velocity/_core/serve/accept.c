/* accept.c: accepts connections, and bounds those that are in their handshake. See connection.h. */
#include "serve/connection.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "platform/sockets.h"

#define PAUSE_NS (SECOND / 10)
#define HANDSHAKE_GRACE_NS SECOND  /* before a handshake may have to make way for a new one */

static void set_up(int fd) {
    int on = 1;
    fcntl(fd, F_SETFD, FD_CLOEXEC);
    fcntl(fd, F_SETFL, O_NONBLOCK);
    /* Unix sockets reject these two options, and need neither. */
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
}

static vel_connection *free_slot(vel_server *s) {
    for (uint32_t i = 0; i < s->slot_count; i++) {
        vel_connection *c = &s->slots[i];
        if (c->fd >= 0 || (c->mail && !mail_has_ended(c->mail))) continue;
        if (c->mail) mail_free(s, c);
        return c;
    }
    if (s->slot_count == s->slots_max) return NULL;
    vel_connection *c = &s->slots[s->slot_count];
    c->fd = -1;
    atomic_set_release(&s->slot_count, s->slot_count + 1);
    return c;
}

static void describe_origin(vel_connection *c, const struct sockaddr_storage *address) {
    char host[INET6_ADDRSTRLEN] = "";
    if (address->ss_family == AF_INET) {
        const struct sockaddr_in *in = (const struct sockaddr_in *)address;
        inet_ntop(AF_INET, &in->sin_addr, host, sizeof host);
        snprintf(c->origin, ORIGIN_SIZE, "client %s:%u", host, ntohs(in->sin_port));
    } else if (address->ss_family == AF_INET6) {
        const struct sockaddr_in6 *in = (const struct sockaddr_in6 *)address;
        inet_ntop(AF_INET6, &in->sin6_addr, host, sizeof host);
        snprintf(c->origin, ORIGIN_SIZE, "client [%s]:%u", host, ntohs(in->sin6_port));
    } else {
        int pid = platform_peer_pid(c->fd);
        if (pid < 0) snprintf(c->origin, ORIGIN_SIZE, "local client");
        else snprintf(c->origin, ORIGIN_SIZE, "client process %d", pid);
    }
}

/* Returns 0 or an errno. */
static int accept_one(vel_server *s, vel_connection *c, uint32_t listener) {
    struct sockaddr_storage address = {0};
    socklen_t size = sizeof address;
    fork_lock();
    int fd = accept(s->options.sockets[listener], (struct sockaddr *)&address, &size);
    int failed = errno;
    if (fd >= 0) atomic_set_release(&c->fd, fd);
    fork_unlock();
    if (fd < 0) return failed;
    set_up(fd);
    platform_inherit_options(fd, s->options.sockets[listener]);
    describe_origin(c, &address);
    c->secured = s->options.secured[listener];
    connection_begin(s, c);
    return 0;
}

bool accept_relay(vel_server *s, vel_connection *c, vel_arrival *to) {
    int pair[2];
    fork_lock();
    bool created = !socketpair(AF_UNIX, SOCK_STREAM, 0, pair);
    if (created) {
        set_up(pair[0]);
        set_up(pair[1]);
        to->socket = c->fd;
        to->relay = pair[1];
        atomic_set_release(&c->fd, pair[0]);
    }
    fork_unlock();
    if (!created) return false;
    poller_remove(s->poller, to->socket, key_of(s, c));
    to->relayed = true;
    return poller_watch(s->poller, c->fd, key_of(s, c), c->watched, false);
}

/* --- limits ----------------------------------------------------------------------------------- */

static void watch_listeners(vel_server *s, uint32_t what) {
    for (uint32_t i = 0; i < s->options.socket_count; i++)
        poller_watch(s->poller, s->options.sockets[i], i, what, true);
}

/* cause: NULL if there are too many handshakes. */
static void pause_accepting(vel_server *s, const char *cause) {
    if (cause) server_warn(s, "cannot accept connections", cause);
    watch_listeners(s, 0);
    s->crowded = !cause;
    s->accept_again = clock_monotonic_ns() + PAUSE_NS;
}

static bool is_crowded(const vel_server *s) { return s->handshakes >= s->options.handshakes_max; }

void accept_resume(vel_server *s) {
    if (clock_monotonic_ns() < s->accept_again && (!s->crowded || is_crowded(s))) return;
    s->accept_again = 0;
    watch_listeners(s, POLLER_READ);
}

/* Close the handshake that has waited longest for its client, unless that is recent. */
static void drop_slow_handshake(vel_server *s) {
    vel_connection *oldest = NULL;
    for (vel_connection *c = s->slots; c < s->slots + s->slot_count; c++)
        if (c->timer_armed && !c->admitted && (!oldest || c->since < oldest->since)) oldest = c;
    if (!oldest || clock_monotonic_ns() - oldest->since < HANDSHAKE_GRACE_NS) return;
    if (oldest->stage == STAGE_NEW) connection_warn(s, oldest, "too many incomplete handshakes");
    connection_end(s, oldest);
}

void accept_all(vel_server *s, uint32_t listener) {
    if (is_crowded(s)) drop_slow_handshake(s);
    if (is_crowded(s)) pause_accepting(s, NULL);
    while (!is_crowded(s) && !s->accept_again) {
        vel_connection *c = free_slot(s);
        int failed = c ? accept_one(s, c, listener) : 0;
        if (failed == EAGAIN || failed == EWOULDBLOCK) return;
        if (!c) pause_accepting(s, "the connection limit is reached");
        else if (failed && failed != EINTR && failed != ECONNABORTED)
            pause_accepting(s, strerror(failed));
    }
}
