/* slots.h: reserves hash table slots for the new documents of a batch.
 *
 * Threads: commit_lock, for all of it.
 */
#ifndef VEL_SLOTS_H
#define VEL_SLOTS_H

#include "write/batch_plan.h"

VEL_INLINE bool plan_needs_slot(const write_plan *p) {
    return p->writes && !p->deletes && (p->previous || !p->old.ref);
}
/* Call table_reserve once per collection, with all hashes that the batch inserts there: a second
 * call would replace the first. total: how many plans need a slot. Returns as table_reserve. */
vel_status slots_reserve(vel_engine *e, const vel_write *writes, const write_plan *plans,
                         size_t count, size_t total);

#endif
