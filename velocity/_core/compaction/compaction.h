/* compaction.h: rewrites log segments to reclaim the space of overwritten and deleted records.
 *
 * Threads: one compaction pass runs at a time. Functions take the locks they need, unless noted.
 */
#ifndef VEL_COMPACTION_H
#define VEL_COMPACTION_H

#include "db/engine.h"

/* Run a compaction pass. COMPACT_SMALL merges small adjacent segments. COMPACT_WORTHWHILE also
 * rewrites segments with enough garbage, and COMPACT_ALL those with any. *reclaimed is set to the
 * bytes reclaimed. Call without the GIL.
 */
typedef enum { COMPACT_SMALL, COMPACT_WORTHWHILE, COMPACT_ALL } compact_extent;
vel_status engine_compact(vel_engine *e, compact_extent extent, uint64_t *reclaimed,
                          vel_error *error);
bool compaction_is_worthwhile(vel_engine *e);  /* requires commit_lock */
void compaction_begin(vel_engine *e);  /* call right after the engine is opened */
/* Start a pass in the background if an earlier one failed and its backoff has elapsed. Schedules
 * another call (background_retry_later) while a retry is pending. Takes commit_lock. */
void compaction_retry(vel_engine *e);

#endif
