/* defragment.h: recovers the memory lost to slab fragmentation in a bounded engine.
 *
 * The slab allocates memory per size class. When document sizes shift, a few old blocks can keep
 * all the memory that their class once needed. So blocks are moved to the front of their class, and
 * the slab releases the rest.
 *
 * Threads: commit_lock, while no batch is being applied.
 */
#ifndef VEL_DEFRAGMENT_H
#define VEL_DEFRAGMENT_H

#include "db/engine.h"

/* Defragment if 1/IDLE_SHARE of the budget has become idle since the last time. turnover: bytes
 * allocated and freed since the last call. Enough turnover allows a retry after a poor result. */
void defragment(vel_engine *e, uint64_t turnover);

#endif
