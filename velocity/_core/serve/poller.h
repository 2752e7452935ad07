/* poller.h: tells which of many sockets can be read or written: epoll, or poll where there is none.
 *
 * Threads: one thread uses a poller. Any may call poller_wake.
 */
#ifndef VEL_POLLER_H
#define VEL_POLLER_H

#include "base/base.h"

enum { POLLER_READ = 1, POLLER_WRITE = 2, POLLER_ENDED = 4 };

typedef struct {
    uint32_t key;          /* of the socket, or POLLER_WOKEN */
    uint32_t what;         /* POLLER_* */
} poller_event;

#define POLLER_WOKEN UINT32_MAX
#define POLLER_EVENTS 64u  /* given at a time */

typedef struct vel_poller vel_poller;

/* The caller frees *out by poller_close. VEL_OK, VEL_E_NOMEM, or VEL_E_IO with errno. */
vel_status poller_open(vel_poller **out);
void poller_close(vel_poller *p);
/* Get the poller's own descriptors, at most 3, so that a fork can close them. Returns how many. */
int poller_descriptors(const vel_poller *p, int out[3]);
/* Watch a socket, or change what it is watched for. what 0: only for its end, if the system tells
 * that. Keys are small numbers. `added`: it is watched already. Returns false with errno. */
bool poller_watch(vel_poller *p, int fd, uint32_t key, uint32_t what, bool added);
/* Before the socket is closed. */
void poller_remove(vel_poller *p, int fd, uint32_t key);
/* Wait for events, at most ns (below 0: without end). Returns how many there are. */
int poller_wait(vel_poller *p, int64_t ns, poller_event out[POLLER_EVENTS]);
/* End a wait, or the next one if nobody waits. Any thread may call it. */
void poller_wake(vel_poller *p);

#endif
