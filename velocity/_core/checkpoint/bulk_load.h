/* bulk_load.h: bulk-loads entries into an index. They are sorted first, because inserting into a
 * tree in ascending order is several times faster.
 *
 * Threads: a bulk_load belongs to its caller.
 */
#ifndef VEL_BULK_LOAD_H
#define VEL_BULK_LOAD_H

#include "base/radix.h"
#include "index/index.h"

/* Zeroed: empty. */
typedef struct {
    vel_buffer strings;       /* entries, in the format of radix_sort_strings */
    vel_buffer items;         /* radix_item */
} bulk_load;

/* Add a document's entries and update the index's multikey state. Returns VEL_OK or VEL_E_NOMEM.
 * Requires: commit_lock. */
vel_status bulk_load_add(bulk_load *g, vel_index *ix, const index_keys *keys, uint64_t hash);
/* Bytes that the entries use while they are sorted. */
VEL_INLINE size_t bulk_load_size(const bulk_load *g) { return g->strings.size + 2 * g->items.size; }
/* Insert all entries and clear the buffer. An entry shared by documents with the same hash is
 * inserted once. Returns VEL_OK, VEL_E_MEMORY_LIMIT or VEL_E_NOMEM. Requires: commit_lock; no
 * unloaded range already contains one of the entries. */
vel_status bulk_load_insert(bulk_load *g, vel_index *ix);
void bulk_load_free(bulk_load *g);

#endif
