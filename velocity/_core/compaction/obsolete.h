/* obsolete.h: segments that compaction has taken out of the log, and removing their files.
 *
 * Threads: requires compaction_lock and catalog_lock.
 */
#ifndef VEL_OBSOLETE_H
#define VEL_OBSOLETE_H

#include "compaction/picker.h"

/* Take list[from, to) out and put `with` there, which has all of their documents; NULL: there are
 * none. Their files go with the next obsolete_remove. Requires commit_lock, and an epoch_wait after
 * the documents that `with` lacks were replaced. Returns VEL_OK or VEL_E_NOMEM. */
vel_status obsolete_add(vel_engine *e, uint32_t from, uint32_t to, vel_segment *with);
/* Store a manifest without the segments that were taken out, and remove their files. *reclaimed
 * grows by their bytes. Without the GIL. */
vel_status obsolete_remove(vel_engine *e, uint64_t *reclaimed, vel_error *error);
/* Do both with all segments of which nothing is kept. That takes no room, so that a full disk gets
 * some before any output is written. */
vel_status obsolete_remove_dead(const compaction_picker *c, uint64_t *reclaimed,
                                vel_error *error);

#endif
