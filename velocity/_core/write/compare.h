/* compare.h: fails a compare-and-swap without a lock.
 *
 * A swap whose comparison fails changes nothing, so it is a read by id, and is linearizable for the
 * same reasons. In particular it sees all of a batch or none of it (db/publication.h). A comparison
 * that holds decides nothing: the locked path repeats it under commit_lock.
 *
 * Threads: any. Requires: not pinned.
 */
#ifndef VEL_COMPARE_H
#define VEL_COMPARE_H

#include "write/apply.h"

/* Evaluate the preconditions of one operation, as engine_apply does with these `flags`, which have
 * APPLY_WANT_CURRENT. Returns true, with the outcome of VEL_MISMATCH, if one fails. It leaves errors
 * to the locked path and, with APPLY_NONBLOCK, documents that are not in memory. */
bool comparison_fails(vel_engine *e, const vel_write *w, int flags, vel_outcome *outcome);

#endif
