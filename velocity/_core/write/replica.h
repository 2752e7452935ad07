/* replica.h: the checksum and the collection ids of a cluster node's replica.
 *
 * A collection's checksum is the sum of the checksums of its records (value/checksum.h), including
 * expired ones that are not reaped yet. Each batch updates it (deterministic.h).
 *
 * Threads: only the one that applies the log. Without the GIL.
 */
#ifndef VEL_REPLICA_H
#define VEL_REPLICA_H

#include "db/engine.h"

/* Compute a collection's checksum from its records, and maintain it from now on. Does nothing if it
 * is already maintained. Requires: the fixed time is before every expiry. */
vel_status replica_track(vel_engine *e, vel_collection *c, vel_error *error);
/* Add to the checksum of a collection, if it is tracked. */
VEL_INLINE void replica_add_checksum(vel_engine *e, vel_collection *c, uint64_t change) {
    if (!c->tracked) return;
    c->checksum += change;
    if (collection_is_copy(c)) return;  /* its documents differ between replicas */
    /* An odd factor loses no bits, and ties the documents to their collection. */
    e->checksum += change * (2 * (uint64_t)c->id + 1);
}
/* The checksum of the documents of all tracked collections, other than copies. */
uint64_t replica_checksum(const vel_engine *e);
/* Give the next collection an id of at least `id`. */
void replica_skip_ids(vel_engine *e, uint32_t id);

#endif
