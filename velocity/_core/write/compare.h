/* compare.h: fails a compare-and-swap without a lock.
 *
 * A swap whose comparison fails changes nothing, so it is a read by id, and is linearizable for the
 * same reasons. In particular it sees all of a batch or none of it (db/publication.h). A comparison
 * that holds is repeated under commit_lock, unless the document still has the same revision.
 *
 * Threads: any. Requires: not pinned.
 */
#ifndef VEL_COMPARE_H
#define VEL_COMPARE_H

#include "write/apply.h"

typedef enum {
    COMPARISON_UNDECIDED,  /* left to the locked path, as errors are */
    COMPARISON_FAILS,      /* the outcome is that of VEL_MISMATCH */
    COMPARISON_HOLDS,      /* for the revision in the outcome's `compared` */
    COMPARISON_COLD        /* with APPLY_NONBLOCK: the document is not in memory */
} comparison;

/* Evaluate the preconditions of one operation, as engine_apply does with these `flags`, which have
 * APPLY_WANT_CURRENT. */
comparison compare_unlocked(vel_engine *e, const vel_write *w, int flags, vel_outcome *outcome);
/* The comparison itself, with the document's record, or NULL. The caller may be pinned. */
comparison compare_record(const vel_write *w, const uint8_t *record, vel_outcome *outcome);

#endif
