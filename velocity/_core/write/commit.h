/* commit.h: what every batch does when it takes commit_lock, and when it lets go of it.
 *
 * Threads: any.
 */
#ifndef VEL_COMMIT_H
#define VEL_COMMIT_H

#include "write/apply.h"

/* Take the lock, if the engine takes writes. Returns VEL_OK with the lock; VEL_BUSY if `flags` have
 * APPLY_NONBLOCK and that would take a wait; VEL_E_*. */
vel_status commit_begin(vel_engine *e, vel_write *writes, size_t count, int flags,
                        vel_error *error);
/* Give memory back, let go of the lock, and wake the threads that have work now. next_expiry: the
 * next one before the batch. */
void commit_end(vel_engine *e, const vel_outcome *outcome, int64_t next_expiry);

#endif
