/* compacted.h: takes the segments that the owner's compaction has made, in the place of those that
 * it has replaced.
 *
 * Living records keep their locations, so that no document changes here. Old files are closed,
 * which gives their room on the disk back.
 */
#ifndef VEL_COMPACTED_H
#define VEL_COMPACTED_H

#include "follow/follower.h"

/* Requires the follower's lock, and that every frame is applied that was on disk when the manifest
 * was stored: compaction has left out what was dead by then. VEL_BUSY: somebody still reads changes
 * in them; VEL_E_*: some file is gone already, and a newer manifest will say more. */
vel_status compacted_adopt(vel_follower *f, vel_error *error);

#endif
