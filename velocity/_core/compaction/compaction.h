/* compaction.h: rewrites log segments to reclaim the space of overwritten and deleted records,
 * and to compress the others.
 *
 * Threads: one compaction pass runs at a time. Functions take the locks they need, unless noted.
 */
#ifndef VEL_COMPACTION_H
#define VEL_COMPACTION_H

#include "db/engine.h"

typedef enum {
    COMPACT_SMALL,        /* merge small adjacent segments, except the newest ones */
    COMPACT_WORTHWHILE,   /* also rewrite the segments with enough garbage */
    COMPACT_ALL,          /* include the newest and any garbage, then continue as COMPACT_PLAIN */
    COMPACT_PLAIN,        /* only compress the segments that no feed reader has yet to read */
    COMPACT_OLD           /* likewise, but only one, and not the last CHANGES_HELD_MAX of the log */
} compact_extent;
/* Run a compaction pass. *reclaimed is set to the bytes reclaimed. Call without the GIL. */
vel_status engine_compact(vel_engine *e, compact_extent extent, uint64_t *reclaimed,
                          vel_error *error);
bool compaction_is_worthwhile(vel_engine *e);  /* requires commit_lock */
/* Whether a COMPACT_SMALL pass is due. Requires: commit_lock. */
bool compaction_should_merge(vel_engine *e);
/* Whether a COMPACT_OLD pass is due. Requires: commit_lock. */
bool compaction_should_compress(vel_engine *e);

/* Call right after the engine is opened. Takes commit_lock. */
void compaction_begin(vel_engine *e);
/* Start a pass in the background if an earlier one failed and its backoff has elapsed. Schedules
 * another call (background_retry_later) while a retry is pending. Takes commit_lock. */
void compaction_retry(vel_engine *e);

#endif
