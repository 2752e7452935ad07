/* transition.h: applies a change of the manifest to a read-only follower (a catalog transition).
 *
 * Catalog changes have no position in the log, and a rewritten manifest does not show which ones
 * were made. But the owner syncs the log before each. So the manifest and the durable sequence
 * number, read at the same instant, are a state that existed. The states before it are unknown, so
 * the follower holds commit_lock until it has applied both that catalog and the frames up to that
 * sequence number. Meanwhile documents change in log order, and calls that read the catalog wait.
 *
 * Threads: requires the follower's lock.
 */
#ifndef VEL_TRANSITION_H
#define VEL_TRANSITION_H

#include "follow/follower.h"

/* Whether the manifest may differ from the one that was applied. If not, frames that were read
 * before this call precede all further catalog changes. */
VEL_INLINE bool transition_is_due(const vel_follower *f) {
    return !manifest_is_current(f->e->directory, &f->manifest_file);
}
/* Apply the current manifest and the frames that precede it. If *target is UINT64_MAX (unknown),
 * set it to a sequence number that covers all writes acknowledged before the call. Returns VEL_OK;
 * VEL_BUSY if the manifest changed again: retry; VEL_NOT_FOUND if frames are gone; VEL_E_*. */
vel_status transition(vel_follower *f, uint64_t *target, vel_error *error);

#endif
