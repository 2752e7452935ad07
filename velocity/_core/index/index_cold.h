/* index_cold.h: reads an index whose entries may be in unloaded ranges (db/keyspaces.h).
 *
 * If commit_lock is free, the ranges are faulted in. Otherwise they are read from a run view
 * (db/tree_read.h), so a call waits for the lock only to repair the runs.
 *
 * Threads: without the GIL, and not pinned.
 */
#ifndef VEL_INDEX_COLD_H
#define VEL_INDEX_COLD_H

#include "db/run_view.h"
#include "index/index.h"

/* Like index_scan, but reads the disk if necessary. `locked`: the caller holds commit_lock, and
 * gets VEL_BUSY after a rebuild of the runs. Also returns VEL_E_*. */
vel_status index_scan_cold(vel_engine *e, index_cursor *c, bool locked, uint64_t *hashes,
                           size_t capacity, size_t *count, vel_buffer *keys, vel_error *error);
/* Like index_count_range, but never an estimate. `locked`: the caller holds commit_lock. Returns
 * VEL_OK, VEL_NOT_FOUND or VEL_E_*. */
vel_status index_count_cold(vel_engine *e, vel_index *ix, bool locked, const uint8_t *from,
                            uint32_t from_size, const uint8_t *to, uint32_t to_size,
                            uint64_t *count, vel_error *error);
/* tree_read for the entries of an index. Returns VEL_BUSY if it is dropped or being rebuilt. */
vel_status index_read_entries(vel_engine *e, vel_index *ix, const vel_range *r, bool reverse,
                              size_t limit, vel_buffer *entries, size_t *count);

#endif
