/* index_build.h: builds indexes, either concurrently with writers or when a database is opened.
 *
 * Threads: see the requirements of each function.
 */
#ifndef VEL_INDEX_BUILD_H
#define VEL_INDEX_BUILD_H

#include "base/limits.h"
#include "db/engine.h"
#include "index/index.h"

#define INDEX_CONFLICTS_MAX 10u  /* conflicts that index_create reports */

/* Create and build an index, concurrently with writers. It continues the build of a tentative index
 * with this definition, which then keeps its own filter. The result is the same either way. A
 * failure leaves no trace of the index. Call without the GIL. Returns:
 *   - VEL_OK with a reference in *out, which the caller releases with index_release;
 *   - VEL_MISMATCH if an index with that name exists;
 *   - VEL_NOT_FOUND if the collection was dropped, or the index was dropped during the build;
 *   - VEL_E_UNIQUE with some of the conflicts in error->conflict, unless the engine is read-only;
 *   - VEL_E_UNINDEXABLE, with error->what naming the document that cannot be indexed and why, or
 *     the fault in the definition;
 *   - VEL_E_STOPPED, see index_build_limits;
 *   - VEL_E_CLOSED, VEL_E_NOMEM, VEL_E_MEMORY_LIMIT, VEL_E_IO or VEL_E_CORRUPT. */
vel_status index_create(vel_engine *e, vel_collection *c, const index_definition *d,
                        vel_index **out, vel_error *error);
/* Create all indexes of a collection. Those in the runs are adopted; the others are built in a
 * single pass, which is several times faster. Returns the same as index_create, but never
 * VEL_E_UNIQUE; after a failure none of them exists. Requires: no other thread uses the engine
 * yet.
 *
 * With max_memory, all indexes are in memory after the call for the last collection. They may
 * exceed the limit, because documents can only be deleted from a database that opens. */
vel_status index_create_all(vel_engine *e, vel_collection *c, const index_definition *d,
                            size_t count, vel_error *error);

/* --- tentative indexes (index/index_pending.h) ------------------------------------------------ */

/* A build that advances in steps. One thread at a time may use it, also through index_create. */
typedef struct index_builder index_builder;

/* Begin a tentative index. The caller releases *index. Returns as index_create, but never
 * VEL_MISMATCH. Without the GIL, like the functions below. */
vel_status index_builder_open(vel_engine *e, vel_collection *c, const index_definition *d,
                              index_builder **out, vel_index **index, vel_error *error);
/* Take steps until the build has done `work` (base/step_work.h) in all. Returns VEL_END once it is
 * complete, VEL_OK before, or fails as index_create does. */
vel_status index_builder_advance(index_builder *b, uint64_t work, vel_error *error);
/* Whether its index is still tentative. It never waits. */
bool index_builder_is_open(const index_builder *b);
/* Free the builder, and remove a tentative index. Returns whether index_create has completed it. */
bool index_builder_close(index_builder *b);

/* --- shared by the index_*.c files ------------------------------------------------------------ */

/* Extends a new index to all documents, concurrently with writers. */
typedef struct index_grower index_grower;
/* Set ix->pending until index_grower_close. NULL: out of memory. Both require commit_lock. */
index_grower *index_grower_open(vel_engine *e, vel_index *ix);
void index_grower_close(index_grower *g);
/* Take one step, and add its cost to *work. Returns as index_builder_advance. */
vel_status index_grow(index_grower *g, uint64_t *work, vel_error *error);

/* Searches an index in the state INDEX_CHECKING for duplicate keys. */
typedef struct index_search index_search;
index_search *index_search_open(vel_engine *e, vel_index *ix);
void index_search_close(index_search *w);
/* Like index_grow. */
vel_status index_search_step(index_search *w, uint64_t *work, vel_error *error);

/* Fill a collection's indexes that are being built with all documents they cover. Returns as
 * index_create. Requires: commit_lock; those indexes are empty. */
vel_status index_fill(vel_engine *e, vel_collection *c, vel_error *error);
/* Whether the build may continue: VEL_OK, VEL_NOT_FOUND if dropped or ended by a write, or
 * VEL_E_CLOSED. Requires: commit_lock. */
vel_status index_build_status(const vel_engine *e, const vel_index *ix);
/* Check the limits of the call, except on a replica, which must apply its log. */
VEL_INLINE vel_status index_build_limits(const vel_engine *e) {
    return e->options.replica ? VEL_OK : limits_check();
}
/* If `status` is VEL_E_UNINDEXABLE, add the document's id to the error message. Returns
 * `status`. */
vel_status index_name_document(vel_status status, const uint8_t *record, vel_error *error);

#endif
