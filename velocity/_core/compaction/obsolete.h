/* obsolete.h: segments that compaction has removed from the log, and the deletion of their files.
 *
 * Threads: requires compaction_lock and catalog_lock.
 */
#ifndef VEL_OBSOLETE_H
#define VEL_OBSOLETE_H

#include "db/engine.h"

/* Replace list[from, to) with `with`, which has all of their live records, or is NULL if there are
 * none. The next obsolete_remove deletes their files. Requires: commit_lock, and an epoch_wait
 * since the records that `with` omits became dead. Returns VEL_OK or VEL_E_NOMEM. */
vel_status obsolete_add(vel_engine *e, uint32_t from, uint32_t to, vel_segment *with);
/* Store a manifest without the obsolete segments, retire them, and call obsolete_delete. */
vel_status obsolete_remove(vel_engine *e, int64_t *reclaimed, vel_error *error);
/* Delete the files of the retired segments that no snapshot needs, or all of them if the disk is
 * nearly full. Adds their size to *reclaimed. Call both functions without the GIL. */
void obsolete_delete(vel_engine *e, int64_t *reclaimed);

#endif
