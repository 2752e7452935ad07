/* compacted.h: replaces a read-only follower's obsolete segments with the outputs of the owner's
 * compaction.
 *
 * Live records keep their log addresses, so no document changes here. Closing the obsolete files
 * reclaims their disk space.
 */
#ifndef VEL_COMPACTED_H
#define VEL_COMPACTED_H

#include "follow/follower.h"

/* Requires the follower's lock, and that every frame that was durable when the manifest was stored
 * has been applied: compaction has removed the records that were dead by then. VEL_BUSY: a feed
 * reader still needs an obsolete segment. VEL_E_*: a file is already gone; a newer manifest will
 * list its replacement. */
vel_status compacted_adopt(vel_follower *f, vel_error *error);

#endif
