/* catalog.h: the collections of an engine, by name and by id.
 *
 * Threads: see the locks that each function takes or requires. In a writable engine that is open, a
 * caller that changes the result of a lookup also holds lookup_lock (engine.h).
 */
#ifndef VEL_CATALOG_H
#define VEL_CATALOG_H

#include "db/engine.h"

/* Find a collection by name. Returns VEL_OK with a reference in *out, which the caller releases
 * with collection_release, or VEL_NOT_FOUND. Without the GIL, like the next three lookups. */
vel_status catalog_find(vel_engine *e, const char *name, size_t name_size, vel_collection **out);
/* Like catalog_find, by id. Only a read-only engine returns VEL_BUSY. */
vel_status catalog_find_id(vel_engine *e, uint32_t id, call_mode mode, vel_collection **out);
/* Append the names of all collections, or of all copies (COPY_PREFIX), each NUL-terminated. */
vel_status catalog_list(vel_engine *e, bool copies, vel_buffer *out);
/* Append the collection's metadata, which is opaque to the core. */
vel_status catalog_metadata(vel_engine *e, const vel_collection *c, vel_buffer *out);
/* Set a new collection's metadata during recovery. Requires: not shared yet, or commit_lock. */
vel_status catalog_init_metadata(vel_collection *c, const uint8_t *data, size_t size);
/* Whether a collection's metadata defines the indexes of a queue. Requires: it cannot change. */
bool catalog_is_queue(const vel_collection *c);
/* Set whether a collection stores native values. A legacy one does only if it is a queue, which
 * cannot be migrated, and never with strict_legacy. Requires: the manifest on disk has its
 * metadata, which cannot change during the call. */
void catalog_adopt_types(const vel_engine *e, vel_collection *c);
/* Bytes that a collection uses until it is dropped, excluding its hash table and field names. */
uint64_t catalog_own_memory(uint32_t name_size);
/* Add a collection without logging it (recovery). Requires: not shared yet, or commit_lock. */
vel_status catalog_add(vel_engine *e, uint32_t id, uint8_t level, const uint8_t *name,
                       uint32_t name_size, vel_collection **out);
/* A name in memory that belongs to no collection. */
typedef struct {
    char *text;
    uint32_t size;
} catalog_name;

/* A rename in memory has three steps, of which only the first can fail: copy the new name, swap it
 * with the collection's (twice, to revert that), and retire the one that is left. Each requires
 * commit_lock, and no other rename may come in between. */
vel_status catalog_copy_name(vel_engine *e, const void *text, uint32_t size, bool native,
                             catalog_name *out);
void catalog_swap_name(vel_engine *e, vel_collection *c, catalog_name *name);
void catalog_retire_name(vel_engine *e, catalog_name name);
void catalog_free_old_names(vel_engine *e);
/* Requires: no handles, a closed hash table, partitions_close, and an attached thread state. */
void collection_free(vel_engine *e, vel_collection *c);
/* Returns NULL if the collection does not exist or was dropped. Requires commit_lock. */
vel_collection *catalog_by_name(vel_engine *e, const char *name, size_t name_size);
/* Like catalog_by_name, but catalog_lock is also sufficient. */
vel_collection *catalog_by_id(vel_engine *e, uint32_t id);
/* Charge new field names against the memory budget. On VEL_E_MEMORY_LIMIT the names are not
 * charged, and no document that uses them may be stored. Requires commit_lock. */
vel_status catalog_charge_names(vel_engine *e, vel_collection *c);
/* Remove a dropped collection from the `alive` list. Requires commit_lock. */
void catalog_remove(vel_engine *e, const vel_collection *c);
/* Copy bytes to a new allocation, non-NULL even for size 0. Returns VEL_OK or VEL_E_NOMEM. */
vel_status catalog_copy(const void *from, size_t size, uint8_t **out, uint32_t *out_size);

#endif
