/* drop.h: the writes of an engine that is a cache: when max_memory is reached, the documents that
 * are used least are deleted.
 *
 * Threads: any, as engine_apply.
 */
#ifndef VEL_DROP_H
#define VEL_DROP_H

#include "write/apply.h"

/* engine_apply or engine_apply_chosen (apply.h) for such an engine. It returns VEL_E_MEMORY_LIMIT
 * only for a batch larger than half of max_memory. Then nothing is deleted. */
vel_status apply_dropping(vel_engine *e, vel_write *writes, size_t count, vel_choose choose,
                          void *context, int64_t now, int flags, vel_outcome *outcome,
                          vel_error *error);
/* Delete documents to free a sixteenth of max_memory for other needs. False: there are none,
 * or the engine is no cache. Without the GIL. */
bool drop_part(vel_engine *e);

#endif
