/* stamp.h: commit timestamps, the times at which documents were written.
 *
 * Timestamps increase strictly, regardless of the clock, so they also order writes. However, after
 * a clock that ran ahead is corrected, they would stay in the future until real time caught up.
 * Timestamps more than STAMP_AHEAD_MAX ahead therefore rewind to the clock. One ordering must
 * survive a rewind: compaction drops a tombstone if every older segment was cleaned after the
 * tombstone was written. So timestamps rewind only when no segment has a cleaned_stamp in the
 * future.
 *
 * Threads: requires commit_lock.
 */
#ifndef VEL_STAMP_H
#define VEL_STAMP_H

#include "base/base.h"

#define STAMP_AHEAD_MAX ((int64_t)1000000000)  /* ns */

struct vel_engine;

typedef struct {
    int64_t last;           /* ns since 1970 */
    int64_t future;         /* the highest timestamp before a rewind; 0: never rewound */
    uint64_t steps;         /* number of rewinds */
    bool unsaved;           /* the stored manifest still has a cleaned_stamp in the future */
} vel_stamps;

/* Both return the time that the next timestamp must exceed. */
int64_t stamp_rewind(struct vel_engine *e);
VEL_INLINE int64_t stamp_before(struct vel_engine *e, const vel_stamps *s, int64_t now) {
    if (vel_likely(now > s->last)) return now - 1;
    return vel_likely(s->last - now <= STAMP_AHEAD_MAX) ? s->last : stamp_rewind(e);
}
/* Reset every cleaned_stamp that is in the future, because it prevents a rewind. Returns whether
 * the manifest must be stored; the caller clears `unsaved` after storing it. */
bool stamp_forget_cleaned(struct vel_engine *e);
/* Rewind to `now`, which a replicated log dictates. Returns the same as stamp_forget_cleaned. */
bool stamp_step_back(struct vel_engine *e, int64_t now);
/* The newest document's timestamp if it is in the future, otherwise 0. */
int64_t stamp_future(const struct vel_engine *e);

#endif
