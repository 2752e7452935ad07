/* catalog_change.h: creates, changes and drops collections, and stores them in the manifest.
 *
 * Threads: see each function; engine.h lists the locks and their order.
 */
#ifndef VEL_CATALOG_CHANGE_H
#define VEL_CATALOG_CHANGE_H

#include "db/engine.h"

/* Create a collection. VEL_MISMATCH: the name is taken, and *out is the existing collection.
 * Durable on return. Without the GIL. */
vel_status catalog_create(vel_engine *e, const char *name, size_t name_size, uint8_t level,
                          const uint8_t *metadata, size_t metadata_size, vel_collection **out,
                          vel_error *error);
/* Drop a collection; VEL_NOT_FOUND if there is none. The caller gets a reference in *out. Durable
 * on return. Without the GIL. */
vel_status catalog_drop(vel_engine *e, const char *name, size_t name_size, vel_collection **out,
                        vel_error *error);
/* Rename a collection. VEL_NOT_FOUND: there is none; VEL_MISMATCH: the new name is taken. Durable
 * on return; on failure the name is unchanged. Without the GIL. */
vel_status catalog_rename(vel_engine *e, const char *name, size_t name_size, const char *new_name,
                          size_t new_size, vel_error *error);
/* Drop `c` and give its name to `copy`, in one change of the manifest. The caller blocks the writes
 * to `c`. VEL_NOT_FOUND: either was dropped. Durable on return; on failure nothing is changed.
 * Without the GIL. */
vel_status catalog_replace(vel_engine *e, vel_collection *c, vel_collection *copy,
                           vel_error *error);
/* Remove a collection from the live list once its drop is on disk. Requires commit_lock. */
void catalog_mark_dropped(vel_engine *e, vel_collection *c);
/* Free the memory of a collection after catalog_mark_dropped. Requires catalog_lock. */
void catalog_clear(vel_engine *e, vel_collection *c);
/* Replace a collection's metadata. On return, the change and all earlier writes are durable; on
 * failure the metadata is unchanged. Takes manifest_lock. Without the GIL. Returns VEL_NOT_FOUND if
 * the collection was dropped, and VEL_E_TOO_LARGE above METADATA_SIZE_MAX. Turning native types on
 * ends the collection's handles. */
vel_status catalog_set_metadata(vel_engine *e, vel_collection *c, const uint8_t *data, size_t size,
                                vel_error *error);
/* Set whether every legacy collection rejects native values (catalog_adopt_types). Takes
 * manifest_lock and commit_lock if that is a change. Without the GIL. */
void catalog_set_strict_legacy(vel_engine *e, bool strict);
/* Return true if `c` is the first queue, for which the caller must call log_fit_reserve. Takes
 * commit_lock. */
bool catalog_detect_queue(vel_engine *e, const vel_collection *c);
/* Rewrite the manifest from the engine's state. Takes manifest_lock. The log calls it as
 * vel_log.segment_synced. */
vel_status catalog_store(void *engine, vel_error *error);
/* Take manifest_lock, for a holder that also needs commit_lock exclusively. No batch is suspended
 * until the release: the first sync of a segment, which needs manifest_lock, would wait for it. */
void catalog_lock_manifest(vel_engine *e);
void catalog_unlock_manifest(vel_engine *e);
/* Like catalog_store, but requires manifest_lock. `in_place`: as in file_replace. */
vel_status catalog_store_locked(vel_engine *e, bool *in_place, vel_error *error);
/* Sync the log, then store the manifest, so that the manifest is not ahead of the durable log. */
vel_status catalog_sync_and_store(vel_engine *e, bool clean, vel_error *error);
/* Allow commit timestamps to rewind after the clock was set back (stamp.h), and store the manifest
 * if that requires it. After a failure the next call retries. */
void catalog_rewind_stamps(vel_engine *e);

#endif
