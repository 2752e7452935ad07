/* bulk_load.h: entries on their way into an index. They are sorted first, because a tree takes them
 * several times as quickly in ascending order.
 *
 * Threads: they belong to their caller.
 */
#ifndef VEL_BULK_LOAD_H
#define VEL_BULK_LOAD_H

#include "base/radix.h"
#include "index/index.h"

/* Zeroed: empty. */
typedef struct {
    vel_buffer strings;       /* entries, as radix_sort_strings takes them */
    vel_buffer items;         /* radix_item */
} bulk_load;

/* Add the entries of a document, and count its lists in the index. VEL_OK or VEL_E_NOMEM. Requires:
 * commit_lock. */
vel_status bulk_load_add(bulk_load *g, vel_index *ix, const index_keys *keys, uint64_t hash);
/* Bytes that they take while they are sorted. */
VEL_INLINE size_t bulk_load_size(const bulk_load *g) { return g->strings.size + 2 * g->items.size; }
/* Insert all, and forget them. Documents of one hash may have an entry in common: it comes once.
 * VEL_OK, VEL_E_MEMORY_LIMIT, VEL_E_NOMEM. Requires: commit_lock; no gap stands for one of them. */
vel_status bulk_load_insert(bulk_load *g, vel_index *ix);
void bulk_load_free(bulk_load *g);

#endif
