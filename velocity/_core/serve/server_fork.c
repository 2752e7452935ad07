/* server_fork.c: closes the server's descriptors in a forked child. Clients detect the server's
 * exit when their connections close, and a child that kept them open would hide it. */
#include "serve/connection.h"

#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;  /* innermost; also guards fd changes */
static vel_server *servers;

void fork_lock(void) { leaf_lock(&lock); }
void fork_unlock(void) { pthread_mutex_unlock(&lock); }

static void close_all(const vel_server *s) {
    int own[3], count = poller_descriptors(s->poller, own);
    for (int i = 0; i < count; i++) close(own[i]);
    for (uint32_t i = 0; i < s->options.socket_count; i++)
        if (s->options.sockets[i] >= 0) close(s->options.sockets[i]);
    for (uint32_t i = 0; i < atomic_get_acquire(&s->slot_count); i++)
        if (s->slots[i].fd >= 0) close(s->slots[i].fd);
}

static void in_child(void) {
    for (const vel_server *s = servers; s; s = s->next) close_all(s);
    servers = NULL;
    fork_unlock();
}

static void install(void) { pthread_atfork(fork_lock, fork_unlock, in_child); }

void fork_add(vel_server *s) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, install);
    fork_lock();
    s->next = servers;
    servers = s;
    fork_unlock();
}

void fork_remove(vel_server *s) {
    fork_lock();
    for (vel_server **at = &servers; *at; at = &(*at)->next)
        if (*at == s) {
            *at = s->next;
            break;
        }
    fork_unlock();
}
