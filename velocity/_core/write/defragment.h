/* defragment.h: recovers the memory lost to slab fragmentation under a memory limit.
 *
 * The slab allocates memory per size class. When document sizes shift, a few old blocks can keep
 * all the memory that their class once needed. So blocks are moved to the front of their class, and
 * the slab releases the rest.
 *
 * Threads: blocks move under the commit lock, while no batch is being applied.
 */
#ifndef VEL_DEFRAGMENT_H
#define VEL_DEFRAGMENT_H

#include "db/engine.h"

/* Whether 1/IDLE_SHARE of the budget has become idle since the last time. Takes no lock. */
bool defragment_is_due(const vel_engine *e);
/* Defragment if that is due. turnover: bytes allocated and freed since the last call. Enough
 * turnover allows a retry after a poor result. Returns whether it ran. Requires commit_lock. */
bool defragment(vel_engine *e, uint64_t turnover);
/* Like defragment, for an engine that does not evict. It takes commit_lock itself, and waits for
 * another thread's pass and for the readers of the moved blocks. Without the GIL. */
void defragment_waiting(vel_engine *e);
/* defragment_waiting after VEL_E_MEMORY_LIMIT. Returns whether to retry: once, even if nothing was
 * due, because another thread may just have finished. The attempts of a call share *done, which
 * starts as false: each failed one leaves idle memory, so they would never end. */
bool defragment_once(vel_engine *e, bool *done);

#endif
