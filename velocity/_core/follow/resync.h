/* resync.h: brings a read-only follower up to date when it cannot continue from its current state.
 *
 * It opens the directory a second time, as a fresh engine, and applies the differences to the
 * engine in use as one batch. The handles, indexes and readers of that engine therefore stay valid.
 * The application's reads are blocked meanwhile, because they would see a mix of two states.
 */
#ifndef VEL_RESYNC_H
#define VEL_RESYNC_H

#include "follow/follower.h"

/* target: as for transition. Returns VEL_OK; VEL_BUSY if the owner interfered: retry; VEL_E_* if
 * something could not be read. Requires the follower's lock. */
vel_status resync(vel_follower *f, uint64_t *target, vel_error *error);

#endif
