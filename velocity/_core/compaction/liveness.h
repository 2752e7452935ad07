/* liveness.h: finds out which puts of a segment are still the present state of their documents.
 *
 * Tables answer for the documents that they have. The others are looked up together, in one pass
 * over each map, and do not come into memory.
 *
 * Threads: requires catalog_lock, which keeps the collections as they are; not commit_lock.
 */
#ifndef VEL_LIVENESS_H
#define VEL_LIVENESS_H

#include "db/engine.h"

typedef struct {
    vel_engine *e;
    vel_buffer addresses;     /* u64, of each put in the order of asking; 0 once it is found dead */
    vel_buffer open;          /* radix_item: collection and tag; the number of the put */
} liveness;

/* Ask about the next put. VEL_OK, VEL_E_NOMEM. */
vel_status liveness_add(liveness *l, const vel_collection *c, uint64_t hash, uint64_t address);
/* Answer all that was asked. VEL_OK, VEL_E_*. */
vel_status liveness_resolve(liveness *l, vel_error *error);
VEL_INLINE bool liveness_is_live(const liveness *l, size_t number) {
    return load_u64(l->addresses.data + number * sizeof(uint64_t)) != 0;
}
void liveness_free(liveness *l);

#endif
