/* poller.h: readiness notification for many sockets: epoll on Linux, and poll on macOS.
 *
 * Threads: one thread uses a poller. Any thread may call poller_wake.
 *
 * Ordering: the woken thread sees all stores that preceded poller_wake. Both sides exchange one
 * flag, so clearing it acquires from every thread that found it set and wrote no byte.
 */
#ifndef VEL_POLLER_H
#define VEL_POLLER_H

#include <stdint.h>

enum { POLLER_READ = 1, POLLER_WRITE = 2, POLLER_ENDED = 4 };

typedef struct {
    uint32_t key;          /* of the socket, or POLLER_WOKEN */
    uint32_t what;         /* POLLER_* */
} poller_event;

#define POLLER_WOKEN UINT32_MAX
#define POLLER_EVENTS 64u  /* maximum per poller_wait */

typedef struct vel_poller vel_poller;

/* The caller frees it with poller_close. On failure returns NULL and sets errno. */
vel_poller *poller_open(void);
void poller_close(vel_poller *p);
/* Get the poller's own descriptors, at most 3, so that a forked child can close them. Returns their
 * number. */
int poller_descriptors(const vel_poller *p, int out[3]);
/* Watch a socket, or change its events. A reset is always reported, and with POLLER_ENDED in
 * `what` so is a close behind unread input. Keys are small numbers. `added`: it is already watched.
 * On failure returns false and sets errno. */
bool poller_watch(vel_poller *p, int fd, uint32_t key, uint32_t what, bool added);
/* Call it before the socket is closed. */
void poller_remove(vel_poller *p, int fd, uint32_t key);
/* Wait for events for at most ns, or indefinitely if ns is negative. Returns their number. */
int poller_wait(vel_poller *p, int64_t ns, poller_event out[POLLER_EVENTS]);
/* Interrupt the current wait, or the next one if no thread is waiting. Any thread may call it. */
void poller_wake(vel_poller *p);

/* Whether the peer has closed the connection, even if input is unread. Does not wait. */
bool socket_has_hung_up(int fd);

#endif
