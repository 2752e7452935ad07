/* defragment.h: wins back the memory between the blocks of a bounded engine.
 *
 * The slab takes memory for each size of block on its own. When documents change their sizes, a few
 * old ones would keep all that their size once had. So blocks move to the front of their classes,
 * and the slab gives back what lies behind.
 *
 * Threads: commit_lock, while no batch is being applied.
 */
#ifndef VEL_DEFRAGMENT_H
#define VEL_DEFRAGMENT_H

#include "db/engine.h"

/* Repack if a part of the budget has fallen idle since the last time. turnover: bytes that have
 * come and gone since the last call. They pay for another try where the last one gained little. */
void defragment(vel_engine *e, uint64_t turnover);

#endif
