/* disk_full.h: a second try for batches that met a full disk.
 *
 * Threads: any, without a lock of the engine.
 */
#ifndef VEL_DISK_FULL_H
#define VEL_DISK_FULL_H

#include "write/apply.h"

/* Call it when a batch fails with VEL_E_IO. Returns whether it may succeed now, because compaction
 * has reclaimed space. seen: UINT64_MAX before the first failure. */
bool disk_full_retry(vel_engine *e, int flags, uint64_t *seen, const vel_error *error);

#endif
