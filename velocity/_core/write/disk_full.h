/* disk_full.h: retries batches that failed on a full disk.
 *
 * Threads: any, with no engine lock held.
 */
#ifndef VEL_DISK_FULL_H
#define VEL_DISK_FULL_H

#include "write/apply.h"

/* Call it when a batch fails with VEL_E_IO. Returns whether it may succeed now, because compaction
 * has reclaimed space. seen: UINT64_MAX before the first failure. */
bool disk_full_retry(vel_engine *e, int flags, uint64_t *seen, const vel_error *error);

#endif
