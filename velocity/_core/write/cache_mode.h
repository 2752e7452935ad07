/* cache_mode.h: the write path of an engine that is a cache: when max_memory is reached, the least
 * used documents are evicted by deleting them.
 *
 * Threads: any, as engine_apply.
 */
#ifndef VEL_CACHE_MODE_H
#define VEL_CACHE_MODE_H

#include "write/apply.h"

/* engine_apply or engine_apply_chosen (apply.h) for such an engine. Returns VEL_E_MEMORY_LIMIT only
 * for a batch larger than half of max_memory, and then evicts nothing. */
vel_status apply_evicting(vel_engine *e, vel_write *writes, size_t count, vel_choose choose,
                          void *context, int64_t now, int flags, vel_outcome *outcome,
                          vel_error *error);
/* Call it after VEL_E_MEMORY_LIMIT from anything but a write, and retry if it returns true. It
 * frees cached columns or, in a cache, evicts a sixteenth of max_memory. Otherwise it defragments,
 * as defragment_once does. Without the GIL. */
bool reclaim_memory(vel_engine *e, bool *defragmented);
/* changes_open that calls reclaim_memory and retries if the change ring does not fit. */
vel_status changes_open_reclaiming(vel_changes *r, vel_engine *e, vel_collection *c,
                                   vel_collection *subject, uint64_t since, uint32_t position,
                                   uint64_t *floor, uint64_t *newest);

#endif
