/* resync.h: brings a follower to the present state when it cannot go on from the state that it has.
 *
 * It opens the directory a second time. Then it changes all that differs in the engine that is in
 * use, as one batch. So the handles, indexes and readers of that engine stay as they are. No
 * program can read meanwhile, because it would see documents of two states.
 */
#ifndef VEL_RESYNC_H
#define VEL_RESYNC_H

#include "follow/follower.h"

/* target: as for transition. Returns VEL_OK; VEL_BUSY if the owner interfered: retry; VEL_E_* if
 * something could not be read. Requires the follower's lock. */
vel_status resync(vel_follower *f, uint64_t *target, vel_error *error);

#endif
