/* gil.h: lets a thread that comes back from a wait have the GIL at once.
 *
 * Python hands the GIL over to such a thread only after 5 ms, unless its holder lets go of it. So
 * the thread announces that it wants the GIL, and calls that keep the GIL check for such threads.
 *
 * Threads: any.
 */
#ifndef VEL_GIL_H
#define VEL_GIL_H

#include "base/base.h"

extern uint32_t gil_waiters;  /* atomic: threads that have said so and not got it yet */

/* Once, before the others. */
void gil_init(void);
/* Say that the thread is about to take the GIL, and then that it has it. */
void gil_request(void);
void gil_acquired(void);
/* Wait until somebody who wanted the GIL has got it, at most a millisecond. Without the GIL. */
void gil_wait_turn(void);
/* Free-threaded builds only: make gil_wait_turn block between these two, which keeps new calls out
 * as holding the GIL does elsewhere. */
void gil_block_calls(void);
void gil_unblock_calls(void);

#endif
