/* retired.h: segments that have left the log, until no snapshot retains a record in them.
 *
 * No manifest lists a retired segment, so the next open removes its file after a crash.
 *
 * Threads: commit_lock guards the list. Call the functions that take it without the GIL.
 *
 * Ordering: a thread that retires a segment raises `retired_bytes` and later loads `retained`. One
 * that releases the last version does the reverse. All four are sequentially consistent, so one of
 * them has the segment freed.
 */
#ifndef VEL_RETIRED_H
#define VEL_RETIRED_H

#include "log/log.h"

/* Take over a segment that is in no list, and that no pinned reader can reach. */
void log_retire(vel_log *log, vel_commit_lock *commit_lock, vel_segment *s);
/* Free the retired segments without retained records, and return their size. The owner of the
 * directory also removes their files. */
uint64_t log_free_retired(vel_log *log, vel_commit_lock *commit_lock);
/* The segment in which to retain a live record. A retired one is preferred, or else an old snapshot
 * would keep every generation that compaction writes. Requires: commit_lock. */
vel_segment *log_segment_to_retain(const vel_log *log, uint64_t address);

#endif
