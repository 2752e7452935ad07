/* liveness.h: determines which puts of a segment are still the current version of their document.
 *
 * Resident documents are looked up in the hash tables. The others are looked up in a batch, in one
 * pass over each collection's keydir, without faulting them in.
 *
 * Threads: requires catalog_lock, which keeps the collections stable. commit_lock must not be held.
 */
#ifndef VEL_LIVENESS_H
#define VEL_LIVENESS_H

#include "db/engine.h"
#include "log/segment_reader.h"

typedef struct {
    vel_engine *e;
    vel_buffer addresses;     /* u64 per put, in the order added; 0 once it is found dead */
    vel_buffer unresolved;    /* radix_item per unresolved put: collection and tag; its number */
} liveness;

/* Add the puts of a group that the hash tables do not show to be dead, and flag them in `added`.
 * Returns VEL_OK or VEL_E_NOMEM. */
vel_status liveness_add(liveness *l, const op_group *group, bool added[OP_GROUP_MAX]);
/* If all added puts are known to be live, forget them and return true. */
VEL_INLINE bool liveness_forget_resolved(liveness *l) {
    if (!l->unresolved.size) l->addresses.size = 0;
    return !l->unresolved.size;
}
/* Determine the liveness of all added puts. Returns VEL_OK or VEL_E_*. */
vel_status liveness_resolve(liveness *l, vel_error *error);
VEL_INLINE bool liveness_is_live(const liveness *l, size_t number) {
    return load_u64(l->addresses.data + number * sizeof(uint64_t)) != 0;
}
void liveness_free(liveness *l);

#endif
