/* rewrite.h: copies the needed records of adjacent segments into a new file.
 *
 * The records keep their log addresses, so no log pointer needs an update. A put is needed if its
 * collection still points to its address.
 *
 * Threads: requires compaction_lock and catalog_lock. commit_lock must not be held.
 */
#ifndef VEL_REWRITE_H
#define VEL_REWRITE_H

#include "db/engine.h"
#include "log/space_policy.h"

typedef struct {
    vel_segment *output;   /* synced, and owned by the caller; NULL if no record is needed */
    vel_segment *invalid;  /* after a failure, the input that is corrupt or unreadable, or NULL */
} rewrite_result;

/* Rewrite the segments of a plan, which must be sealed. With `borrows`, the output may take space
 * from the reserve. Returns VEL_OK or VEL_E_*. */
vel_status rewrite_segments(vel_engine *e, const space_plan *plan, bool borrows,
                            rewrite_result *result, vel_error *error);

#endif
