/* mark.h: builds the live bitmap of a segment (log/live_bitmap.h).
 *
 * Threads: requires compaction_lock and catalog_lock. commit_lock must not be held.
 */
#ifndef VEL_MARK_H
#define VEL_MARK_H

#include "db/engine.h"

/* The segment must be sealed. The caller releases *out. Returns VEL_OK or VEL_E_*. */
vel_status mark_live_puts(vel_engine *e, vel_segment *s, live_bitmap **out, vel_error *error);

#endif
