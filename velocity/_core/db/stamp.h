/* stamp.h: stamps, the times at which documents were written.
 *
 * Each stamp is above the one before, whatever the clock does. So stamps also tell which of two
 * writes came first. But a clock that was ahead, and is set right, would keep the stamps in the
 * future until that time has come. So stamps that are more than STAMP_AHEAD_MAX ahead go back with
 * the clock. One order must survive this: compaction drops a tombstone if everything older was
 * cleaned after the tombstone was written. So before stamps go back, no segment may say that it was
 * cleaned in the future.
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
    int64_t future;         /* the last one before they went back; 0: they never did */
    uint64_t steps;         /* how often they did */
    bool unsaved;           /* the manifest on disk has segments that were cleaned in the future */
} vel_stamps;

/* Both return the time that the next stamp must be above. */
int64_t stamp_rewind(struct vel_engine *e);
VEL_INLINE int64_t stamp_before(struct vel_engine *e, const vel_stamps *s, int64_t now) {
    if (vel_likely(now > s->last)) return now - 1;
    return vel_likely(s->last - now <= STAMP_AHEAD_MAX) ? s->last : stamp_rewind(e);
}
/* Make segments forget that they were cleaned in the future, because that keeps stamps from going
 * back. Returns whether the manifest must be stored for it. The caller then clears `unsaved`. */
bool stamp_forget_cleaned(struct vel_engine *e);
/* The time of the newest document, if it lies in the future; else 0. */
int64_t stamp_future(const struct vel_engine *e);

#endif
