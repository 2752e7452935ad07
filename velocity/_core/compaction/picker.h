/* picker.h: chooses the segments that a compaction rewrites. All functions require
 * commit_lock. */
#ifndef VEL_PICKER_H
#define VEL_PICKER_H

#include "compaction/compaction.h"

typedef struct {
    vel_engine *e;
    uint64_t pass;            /* 1, 2, ... */
    uint64_t held;            /* frames after it are for readers of the change feed */
    compact_extent extent;    /* COMPACT_ALL: any garbage counts */
    bool merge;               /* segments that are small together, too, without garbage */
} compaction_picker;

/* Whether the active segment should end early, because only then it can be rewritten. */
bool compaction_ends_active(const compaction_picker *c);
/* Whether nothing of list[position] is kept. */
bool compaction_is_dead(const compaction_picker *c, uint32_t position);
/* Whether a tombstone of that time in list[position] may be dropped while all earlier segments stay
 * as they are. */
bool compaction_older_clean(const vel_engine *e, uint32_t position, int64_t stamp);
/* How many segments could be merged into the one before. */
uint32_t compaction_merges(const vel_log *log);
/* Set `merge`, and `extent` to all where tombstones can go in no other way. */
void compaction_pick(compaction_picker *c);
/* The end of the run of neighbours that begins at `position`. One output has room for all that may
 * be kept of them, with the headers of its frames. Returns `position` if there is no run. */
uint32_t compaction_inputs_end(const compaction_picker *c, uint32_t position);

#endif
