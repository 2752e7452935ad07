/* pyfork.h: keeps the server's Python threads away from the GIL while a host program forks.
 *
 * A program that embeds Python, such as the master of uWSGI, may fork without holding the GIL and
 * without Python's fork hooks. If another thread holds the GIL at that moment, the child can never
 * get it. So such a fork first waits until every server thread is idle, for ten seconds at most.
 *
 * Threads: any.
 */
#ifndef VEL_PYFORK_H
#define VEL_PYFORK_H

/* Install the fork handlers, once. Call it after a server is open: handlers that were installed
 * later run first, and the others take locks that a busy thread may need. */
void pyfork_init(void);
/* The calling thread is about to run Python, until pyfork_idle or its exit. It waits while a
 * fork is pending. Without the GIL. */
void pyfork_busy(void);
/* The calling thread has released the GIL to wait for work. */
void pyfork_idle(void);

#endif
