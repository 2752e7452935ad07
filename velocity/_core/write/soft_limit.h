/* soft_limit.h: max_memory for the replicated engines of a cluster node.
 *
 * Such an engine must store the writes that other nodes have accepted, so its allocations never
 * fail at the limit. New writes are instead rejected before they begin.
 *
 * Threads: any.
 */
#ifndef VEL_SOFT_LIMIT_H
#define VEL_SOFT_LIMIT_H

#include "write/apply.h"

/* Returns VEL_E_MEMORY_LIMIT if `size` more bytes would exceed max_memory, or VEL_BUSY if
 * `nonblock` is set and memory must be reclaimed to decide. Requires: engine_enter, unless
 * `nonblock` is set. `headroom` adds the headroom (headroom.h) to the limit. */
vel_status soft_limit_check(vel_engine *e, uint64_t size, bool headroom, bool nonblock);
/* Call it before each batch, because no failed allocation reveals that free blocks of other sizes
 * exceed the limit. Returns VEL_OK, or VEL_BUSY with APPLY_NONBLOCK. */
vel_status soft_limit_defragment(vel_engine *e, int flags);
/* The bytes of a batch's writes that soft_limit_check_batch does not exempt. */
uint64_t soft_limit_local_bytes(const vel_write *writes, size_t count);
/* soft_limit_check for the local writes of a batch. It exempts deletes, the records of other nodes
 * and the internal collections, which are local. */
vel_status soft_limit_check_batch(vel_engine *e, const vel_write *writes, size_t count, int flags);

#endif
