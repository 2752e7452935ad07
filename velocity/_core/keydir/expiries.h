/* expiries.h: connects the expiry heaps (db/expiry.h) to the sorted runs and the memory limit.
 *
 * The expiries of all collections share one keyspace:
 *   time with its sign bit inverted (8); collection (4); hash (8); log pointer (8); all big-endian
 * Each heap has its own horizon in it, which the run manifest stores. A collection without due
 * documents therefore reads no keys. One with due documents passes over the keys of the others,
 * which costs far less than removing their documents.
 *
 * Threads: commit_lock.
 */
#ifndef VEL_EXPIRIES_H
#define VEL_EXPIRIES_H

#include "db/block.h"

#define EXPIRIES_KEY_SIZE 28u
#define EXPIRIES_SLICE 4096u   /* entries that a step loads for its own collection */
#define EXPIRIES_SHARED 256u   /* it also fills the heaps of other collections up to this size */

/* Like keydir_record, for a document's expiry key. */
void expiries_record(vel_engine *e, const vel_collection *c, uint64_t hash, uint64_t header,
                     int64_t expiry, bool inserted);
/* Whether the heap may lack its earliest entry, and that may be due at `now`. */
VEL_INLINE bool expiries_are_missing(const vel_collection *c, int64_t now) {
    const vel_expiry *x = c->expiry;
    return x->horizon.expiry <= now && x->horizon.expiry != INT64_MAX &&
           !expiry_precedes(expiry_first(x), x->horizon);
}
/* Advance a collection's horizon by one step of about a millisecond. Returns VEL_OK or VEL_E_*. */
vel_status expiries_fault_in(vel_engine *e, vel_collection *c, vel_error *error);

/* Raise the engine's next expiry to the earliest of its collections. */
void expiries_update_next(vel_engine *e);
/* Charge the heaps' current size to the slab. Returns VEL_OK or VEL_E_MEMORY_LIMIT. */
vel_status expiries_charge(vel_engine *e);
/* Return the charge for heaps that were freed. */
void expiries_uncharge(vel_engine *e);

#endif
