/* stamp.h: commit timestamps, the times at which documents were written.
 *
 * Timestamps increase strictly, regardless of the clock, so they also order writes. However, after
 * a clock that ran ahead is corrected, they would stay in the future until real time caught up.
 * Timestamps more than STAMP_AHEAD_MAX ahead therefore rewind to the clock. One ordering must
 * survive a rewind: compaction drops a tombstone if every older segment was cleaned after the
 * tombstone was written. So timestamps rewind only when no segment has a cleaned_stamp in the
 * future.
 *
 * A timestamp is also part of a document's revision, so none may be assigned twice:
 *
 * - Each is congruent to the engine's *phase* modulo STAMP_STEP. The phase changes at a rewind and
 *   after a crash, which may have lost the newest timestamps. A second pass over a range of time
 *   therefore assigns other values. The manifest keeps the phase in the low bits of last_stamp.
 * - If the clock is stopped or behind, timestamps are consecutive, and every copy of a state
 *   would continue alike: a restored backup, or an empty database in memory. The first timestamp
 *   after opening or a rewind then follows a random gap.
 *
 * Neither applies to a deterministic engine or with monotonic_stamps.
 *
 * Timestamps use the precise clock. With a coarse one, a timestamp could precede the call that
 * wrote it.
 *
 * Threads: requires commit_lock.
 */
#ifndef VEL_STAMP_H
#define VEL_STAMP_H

#include "base/base.h"

#define STAMP_AHEAD_MAX ((int64_t)1000000000)  /* ns */
#define STAMP_STEP 32                          /* ns; less than any write takes */

struct vel_engine;

typedef struct {
    int64_t last;           /* ns since 1970 */
    int64_t future;         /* the highest timestamp before a rewind; 0: never rewound */
    int64_t highest;        /* no record has a higher one; read relaxed by snapshots */
    uint64_t steps;         /* number of rewinds */
    uint8_t phase;          /* below STAMP_STEP */
    bool started;           /* the gap after opening or a rewind has been decided */
    bool unsaved;           /* the stored manifest still has a cleaned_stamp in the future */
} vel_stamps;

/* The slow path of stamp_before. Returns the time that the next timestamp must exceed. */
int64_t stamp_floor(struct vel_engine *e, int64_t now);
/* The highest timestamp of this phase that does not exceed `floor`. */
VEL_INLINE int64_t stamp_align(int64_t floor, uint8_t phase, int64_t step) {
    return floor - ((floor - phase) & (step - 1));
}
/* The timestamp that follows `last`, if none needs a gap or a rewind. Takes no lock. */
VEL_INLINE int64_t stamp_after(int64_t last, int64_t now, uint8_t phase) {
    return stamp_align(now > last ? now - 1 : last, phase, STAMP_STEP) + STAMP_STEP;
}
/* The next timestamp minus `step`, which is STAMP_STEP, or 1 with monotonic_stamps. */
VEL_INLINE int64_t stamp_before(struct vel_engine *e, const vel_stamps *s, int64_t now,
                                int64_t step) {
    int64_t floor = vel_likely(now > s->last && s->started) ? now - 1 : stamp_floor(e, now);
    return stamp_align(floor, s->phase, step);
}
/* Call it for each record that is published. */
VEL_INLINE void stamp_note(vel_stamps *s, int64_t stamp) {
    if (stamp > s->highest) atomic_set_relaxed(&s->highest, stamp);
}
/* Call stamp_note for the records in the log, once the engine has recovered. */
void stamp_note_recovered(struct vel_engine *e);
/* The manifest's last_stamp: the last timestamp, rounded up to the phase. */
int64_t stamp_to_store(const struct vel_engine *e);
/* Continue from a manifest's last_stamp. Requires: the engine is being opened. */
void stamp_recover(struct vel_engine *e, int64_t stored, bool closed_cleanly);
/* Reset every cleaned_stamp that is in the future, because it prevents a rewind. Returns whether
 * the manifest must be stored; the caller clears `unsaved` after storing it. */
bool stamp_forget_cleaned(struct vel_engine *e);
/* Rewind to `now`, which a replicated log dictates. Returns the same as stamp_forget_cleaned. */
bool stamp_step_back(struct vel_engine *e, int64_t now);
/* The newest document's timestamp if it is in the future, otherwise 0. */
int64_t stamp_future(const struct vel_engine *e);

#endif
