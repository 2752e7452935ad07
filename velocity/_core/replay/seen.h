/* seen.h: the set of ids that recovery has seen so far in its scan from the newest operation to the
 * oldest.
 *
 * An item is (collection, id hash, check). The set uses open addressing and is at most three
 * quarters full. Each id is represented by 96 bits of hash. Among ten million documents the
 * probability of a collision is about 1 in 10^15.
 *
 * Not thread-safe: a set belongs to one recovery.
 */
#ifndef VEL_SEEN_H
#define VEL_SEEN_H

#include "base/base.h"

/* An empty slot is all zeros. A used one never is, because collection ids are positive. */
typedef struct { uint64_t hash; uint32_t check, collection; } seen_slot;

typedef struct {
    seen_slot *slots;
    uint64_t count;
    uint64_t mask;     /* number of slots - 1 */
} vel_seen;

/* Create a set with capacity for `count` items. Returns VEL_OK or VEL_E_NOMEM. */
vel_status seen_open(vel_seen *s, uint64_t count);
/* Accepts a zeroed set. */
void seen_close(vel_seen *s);
/* Prefetch the slot that seen_add will read. */
void seen_prefetch(const vel_seen *s, uint32_t collection, uint64_t hash);
bool seen_has(const vel_seen *s, uint32_t collection, uint64_t hash, uint32_t check);
/* Add an item; *fresh is set if it was absent. Returns VEL_OK or VEL_E_NOMEM. */
vel_status seen_add(vel_seen *s, uint32_t collection, uint64_t hash, uint32_t check, bool *fresh);

#endif
