/* pyfork.h: keeps the server's Python threads away from the GIL while a host program forks.
 *
 * A program that embeds Python, such as the master of uWSGI, may fork without holding the GIL and
 * without Python's fork hooks. If another thread holds the GIL at that moment, the child can never
 * acquire it. So such a fork first waits until every server thread is idle, for at most ten
 * seconds.
 *
 * Threads: any.
 */
#ifndef VEL_PYFORK_H
#define VEL_PYFORK_H

/* Install the fork handlers, once. Call it after a server is open: handlers installed later run
 * first, and the other handlers take locks that a busy thread may need. */
void pyfork_init(void);
/* Mark the calling thread as running Python, until pyfork_idle or its exit. Blocks while a fork is
 * pending. Call it without the GIL. */
void pyfork_busy(void);
/* The calling thread has released the GIL to wait for work. */
void pyfork_idle(void);

#endif
