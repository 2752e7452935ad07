/* catalog_change.h: creates, describes and drops collections, and stores them in the manifest.
 *
 * Threads: each function says what it takes or requires; engine.h has the locks and their order.
 */
#ifndef VEL_CATALOG_CHANGE_H
#define VEL_CATALOG_CHANGE_H

#include "db/engine.h"

/* Create a collection. VEL_MISMATCH: there is one of that name, and *out is it. Durable when it
 * returns. Without the GIL. */
vel_status catalog_create(vel_engine *e, const char *name, size_t name_size, uint8_t level,
                          const uint8_t *metadata, size_t metadata_size, vel_collection **out,
                          vel_error *error);
/* The same; *out is held for the caller. */
vel_status catalog_drop(vel_engine *e, const char *name, size_t name_size, vel_collection **out,
                        vel_error *error);
/* Take a collection out of the list of living ones. It is known to be dropped on disk. Requires
 * commit_lock. */
void catalog_mark_dropped(vel_engine *e, vel_collection *c);
/* Then free its memory. Requires catalog_lock. */
void catalog_clear(vel_engine *e, vel_collection *c);
/* Replace a collection's metadata. Durable when it returns, after all earlier writes; on failure it
 * is as before. Takes manifest_lock. Without the GIL. VEL_NOT_FOUND when the collection was
 * dropped; VEL_E_TOO_LARGE past METADATA_SIZE_MAX. */
vel_status catalog_set_metadata(vel_engine *e, vel_collection *c, const uint8_t *data, size_t size,
                                vel_error *error);
/* Replace the manifest by the engine's state. Takes manifest_lock. The log calls it as
 * vel_log.segment_synced. */
vel_status catalog_store(void *engine, vel_error *error);
/* The same after syncing the log: the manifest is not ahead of what it can be recovered from. */
vel_status catalog_sync_and_store(vel_engine *e, bool clean, vel_error *error);
/* Let stamps go back with a clock that was ahead (stamp.h), and store the manifest where that needs
 * it. After a failure the next call tries again. */
void catalog_rewind_stamps(vel_engine *e);

#endif
