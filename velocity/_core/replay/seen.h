/* seen.h: the set of ids that recovery has met so far, while it goes from the newest operation to
 * the oldest.
 *
 * An item is (collection, id hash, check). The set uses open addressing and is at most three
 * quarters full. Each id is represented by 96 bits of hash. Among ten million documents the odds
 * that two ids share them are about 1 in 10^15.
 *
 * Not thread-safe: a set belongs to one recovery.
 */
#ifndef VEL_SEEN_H
#define VEL_SEEN_H

#include "base/base.h"

/* An empty item is all zeros. No used one is, because a collection's number is above 0. */
typedef struct { uint64_t hash; uint32_t check, collection; } seen_slot;

typedef struct {
    seen_slot *slots;
    uint64_t count;
    uint64_t mask;     /* places - 1 */
} vel_seen;

/* VEL_OK or VEL_E_NOMEM. Room for `count` before it must grow. */
vel_status seen_open(vel_seen *s, uint64_t count);
/* Also for one that is zeroed. */
void seen_close(vel_seen *s);
/* Prefetch what seen_add will read. */
void seen_prefetch(const vel_seen *s, uint32_t collection, uint64_t hash);
bool seen_has(const vel_seen *s, uint32_t collection, uint64_t hash, uint32_t check);
/* Add; *fresh: it was not there. VEL_OK or VEL_E_NOMEM. */
vel_status seen_add(vel_seen *s, uint32_t collection, uint64_t hash, uint32_t check, bool *fresh);

#endif
