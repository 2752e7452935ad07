/* picker.h: selects the segments that a compaction pass rewrites. All functions require
 * commit_lock. */
#ifndef VEL_PICKER_H
#define VEL_PICKER_H

#include "compaction/compaction.h"

typedef struct {
    vel_engine *e;
    uint64_t pass;            /* 1, 2, ... */
    uint64_t held;            /* later frames are retained for feed readers */
    compact_extent extent;    /* COMPACT_ALL: any garbage counts */
    bool merge;               /* also merge small adjacent segments that have no garbage */
    bool one_input;           /* the disk has no space for the output of several segments */
    bool compress;            /* a COMPACT_PLAIN pass follows */
} compaction_picker;

VEL_INLINE bool compaction_only_compresses(const compaction_picker *c) {
    return c->extent == COMPACT_PLAIN || c->extent == COMPACT_OLD;
}
/* Update `held`. */
void compaction_hold(compaction_picker *c);
/* Whether to roll the active segment early, since only a sealed segment can be rewritten. */
bool compaction_should_roll(const compaction_picker *c);
/* Whether list[position] can be removed without keeping any of its records. */
bool compaction_is_dead(const compaction_picker *c, uint32_t position);
/* Whether a tombstone with that timestamp in list[position] may be dropped without rewriting any
 * earlier segment. */
bool compaction_older_clean(const vel_engine *e, uint32_t position, int64_t stamp);
/* The number of segments that could be merged into their predecessor. */
uint32_t compaction_merges(const vel_log *log);
/* Set `merge`, and raise `extent` to COMPACT_ALL if tombstones cannot be dropped otherwise. */
void compaction_pick(compaction_picker *c);
/* The end of the compaction inputs that start at `position`: adjacent segments whose surviving
 * records fit in one output, frame headers included. Returns `position` if there are none. */
uint32_t compaction_inputs_end(const compaction_picker *c, uint32_t position);

#endif
