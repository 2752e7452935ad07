/* gil.h: hands the GIL promptly to a thread that returns from a wait.
 *
 * CPython forces a switch to such a thread only after 5 ms, unless the holder releases the GIL. So
 * the thread registers as a waiter, and calls that keep the GIL check for waiters and yield.
 *
 * Threads: any.
 */
#ifndef VEL_GIL_H
#define VEL_GIL_H

#include "base/base.h"

extern uint32_t gil_waiters;  /* atomic: threads between gil_request and gil_acquired */

/* Call once, before any other function here. */
void gil_init(void);
/* Call these immediately before and after acquiring the GIL. */
void gil_request(void);
void gil_acquired(void);
/* Wait until a waiter has acquired the GIL, for at most a millisecond. Call it without the GIL. */
void gil_wait_turn(void);

#endif
