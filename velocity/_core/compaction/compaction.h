/* compaction.h: rewrites segments to give back the room of what was replaced or deleted.
 *
 * Threads: one at a time; the functions take the locks that they do not require.
 */
#ifndef VEL_COMPACTION_H
#define VEL_COMPACTION_H

#include "db/engine.h"

/* Rewrite segments. COMPACT_SMALL merges small neighbours. COMPACT_WORTHWHILE also rewrites
 * segments with enough garbage, and COMPACT_ALL those with any. *reclaimed gets the bytes. Without
 * the GIL.
 */
typedef enum { COMPACT_SMALL, COMPACT_WORTHWHILE, COMPACT_ALL } compact_extent;
vel_status engine_compact(vel_engine *e, compact_extent extent, uint64_t *reclaimed,
                          vel_error *error);
bool compaction_is_worthwhile(vel_engine *e);  /* requires commit_lock */
void compaction_begin(vel_engine *e);  /* when it was just opened */
/* Start a pass in the background if an earlier one failed and its backoff has elapsed. Schedules
 * another call (background_retry_later) while something waits. Takes commit_lock. */
void compaction_retry(vel_engine *e);

#endif
