/* index_build.h: builds indexes, beside writers or when a database is opened.
 *
 * Threads: each function says what it requires.
 */
#ifndef VEL_INDEX_BUILD_H
#define VEL_INDEX_BUILD_H

#include "db/collection.h"
#include "index/index.h"

#define INDEX_CONFLICTS_MAX 10u  /* that index_create reports */

/* Create an index and build it, also while others write. Returns VEL_OK with *out, held for the
 * caller (index_release);
 * VEL_MISMATCH: there is one of that name; VEL_NOT_FOUND: the collection was dropped, or the index
 * meanwhile; VEL_E_UNIQUE: error->conflict lists some; VEL_E_UNINDEXABLE: error->what says which
 * document cannot be indexed and why, or what is wrong with the definition; VEL_E_CLOSED, _NOMEM,
 * _MEMORY_LIMIT, _IO, _CORRUPT. On failure nothing is left of it. Without the GIL. */
vel_status index_create(vel_engine *e, vel_collection *c, const index_definition *d,
                        vel_index **out, vel_error *error);
/* Create all indexes of a collection. Those that the runs have are taken from there, and the others
 * are built in one pass, several times as quickly. Returns
 * as index_create; after a failure there is none of them. Requires: nobody else uses the engine
 * yet. */
vel_status index_create_all(vel_engine *e, vel_collection *c, const index_definition *d,
                            size_t count, vel_error *error);
/* --- what the files that build share --- */

/* Let a new index cover all documents, while others write. Returns as index_create. */
vel_status index_grow(vel_engine *e, vel_index *ix, vel_error *error);
/* Fill the indexes of a collection that are being built with all documents that they cover. Returns
 * as index_create. Requires: commit_lock; they are empty. */
vel_status index_fill(vel_engine *e, vel_collection *c, vel_error *error);
/* Whether to go on building: VEL_OK, VEL_NOT_FOUND (dropped), VEL_E_CLOSED. Requires: commit_lock.
 */
vel_status index_build_status(const vel_engine *e, const vel_index *ix);
/* Call it when all documents are in an index. Enforce uniqueness from now on, and look for keys
 * that several documents have already. Returns as index_create. */
vel_status index_check_unique(vel_engine *e, vel_index *ix, vel_error *error);
/* Add the document to the text of an error, if the status says that an index cannot take it.
 * Returns the status. */
vel_status index_name_document(vel_status status, const uint8_t *record, vel_error *error);

#endif
