/* index_list.h: the operations on a collection's index list that building an index uses.
 *
 * Threads: see each function's requirements.
 */
#ifndef VEL_INDEX_LIST_H
#define VEL_INDEX_LIST_H

#include "db/collection.h"
#include "index/index.h"

/* Create an unregistered index without a tree. The caller calls index_release. Fails with
 * VEL_E_UNINDEXABLE or VEL_E_NOMEM. */
vel_status index_new(vel_collection *c, const index_definition *d, vel_index **out,
                     vel_error *error);
/* The index with this name, ready or not, unless it is tentative. Requires: commit_lock. */
vel_index *index_named(const vel_collection *c, const char *name);
/* A tentative index (index_pending.h) with this definition, or NULL. Requires: commit_lock. */
vel_index *index_find_tentative(const vel_collection *c, const index_definition *d);
/* Give the index an empty tree and add it to the list, which takes a reference; writers maintain it
 * from then on. On failure nothing changes: VEL_NOT_FOUND if the collection was dropped, or
 * VEL_E_CLOSED, _NOMEM, _MEMORY_LIMIT. Requires: commit_lock. */
vel_status index_register(vel_engine *e, vel_collection *c, vel_index *ix);
/* Remove an index from its collection and free its tree. Idempotent. Requires: commit_lock. */
void index_remove(vel_engine *e, vel_index *ix);

#endif
