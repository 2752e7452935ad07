/* group_scan.h: groups the documents of a collection.
 *
 * Threads: a grouping belongs to one thread. It runs without the GIL, pinned for a chunk of the
 * table at a time, concurrently with writers. A document that exists throughout is added exactly
 * once.
 */
#ifndef VEL_GROUP_SCAN_H
#define VEL_GROUP_SCAN_H

#include "db/engine.h"
#include "eval/filter.h"
#include "eval/group.h"
#include "scan/scan.h"

/* Group the next few hundred thousand documents. Start with a zeroed walk, and call until it is
 * done. The filter must not need Python; NULL selects all documents. Returns the statuses of
 * group_add and of reads. */
vel_status engine_group_next(vel_engine *e, vel_collection *c, vel_walk *walk, vel_filter *filter,
                             vel_group *group, vel_error *error);

#endif
