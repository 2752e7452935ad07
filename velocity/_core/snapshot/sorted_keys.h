/* sorted_keys.h: finds the versions that a view sees in a range of some order: that of the tags,
 * of the ids, or of an index.
 *
 * Writers maintain none of these orders. A reader first adds the keys of the versions that are new
 * since the previous call, as a sorted run. Runs of similar size are merged, so there are few.
 *
 * Threads: any that has entered the view.
 */
#ifndef VEL_SORTED_KEYS_H
#define VEL_SORTED_KEYS_H

#include "db/run_view.h"
#include "snapshot/snapshot.h"

typedef struct sorted_keys sorted_keys;

enum { ORDER_OF_TAGS, ORDER_OF_IDS };

typedef struct {
    uint64_t order;  /* identifies `add_keys`: ORDER_OF_*, or a hash */
    /* Call sorted_keys_add for each key of a version. */
    vel_status (*add_keys)(void *context, const vel_version *v, sorted_keys *to);
    vel_status (*visit)(void *context, const uint8_t *key, uint32_t size, const vel_version *v);
    void *context;
    vel_range range;
    bool reverse;
    size_t limit;
    call_mode mode;
} key_search;

/* Visit at least the first `limit` keys of the range, or the last ones with `reverse`, in no
 * particular order. Returns VEL_OK; a callback's status; VEL_BUSY unless MODE_BLOCKING; VEL_E_*. */
vel_status sorted_keys_search(vel_view *v, const key_search *search);
/* Returns VEL_OK or VEL_E_NOMEM. */
vel_status sorted_keys_add(sorted_keys *to, const vel_version *v, const uint8_t *key,
                           uint32_t size);
/* Free the list of a view that no thread has entered. */
void sorted_keys_free(vel_snapshot_list *list, sorted_keys *first);

#endif
