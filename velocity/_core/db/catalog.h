/* catalog.h: the collections of an engine, by name and by id.
 *
 * Threads: each function says what it takes or requires.
 */
#ifndef VEL_CATALOG_H
#define VEL_CATALOG_H

#include "db/engine.h"

/* Find a collection by its name. Returns VEL_OK with *out, which the caller gives up by
 * collection_release, or VEL_NOT_FOUND. Takes commit_lock: without the GIL. */
vel_status catalog_find(vel_engine *e, const char *name, size_t name_size, vel_collection **out);
/* Append the names of all collections, each ended by NUL. Takes commit_lock. */
vel_status catalog_list(vel_engine *e, vel_buffer *out);
/* Append the collection's metadata: bytes that only the layers above understand. Takes
 * commit_lock. */
vel_status catalog_metadata(vel_engine *e, const vel_collection *c, vel_buffer *out);
/* Give a new collection its metadata (recovery). Requires: not shared yet, or commit_lock. */
vel_status catalog_init_metadata(vel_collection *c, const uint8_t *data, size_t size);
/* Bytes that a collection takes beside its table and its field names, until it is dropped. */
uint64_t catalog_own_memory(uint32_t name_size);
/* Add without logging (recovery). Requires: not shared yet, or commit_lock. */
vel_status catalog_add(vel_engine *e, uint32_t id, uint8_t level, const uint8_t *name,
                       uint32_t name_size, vel_collection **out);
/* Requires: no handle, its table closed, partitions_close, an attached thread state. */
void collection_free(vel_collection *c);
/* NULL: there is none, or it was dropped. Require commit_lock. */
vel_collection *catalog_by_name(vel_engine *e, const char *name, size_t name_size);
/* Likewise, but catalog_lock will do. */
vel_collection *catalog_by_id(vel_engine *e, uint32_t id);
/* Count the memory of new names. VEL_E_MEMORY_LIMIT if there is no room: then the names are not
 * counted, and no document with them may be stored. Requires commit_lock. */
vel_status catalog_charge_names(vel_engine *e, vel_collection *c);
/* Remove a dropped collection from the list of living ones. Requires commit_lock. */
void catalog_remove(vel_engine *e, const vel_collection *c);
/* Copy bytes to new memory, which is never NULL. VEL_OK or VEL_E_NOMEM. */
vel_status catalog_copy(const void *from, size_t size, uint8_t **out, uint32_t *out_size);

#endif
