/* evolve.h: changes the schema of a collection concurrently with writes.
 *
 * plan_batch validates every write under commit_lock, so each write is validated against some
 * schema. A change has these steps:
 *   evolve_begin   From now on, written documents that violate `next` are recorded as suspects.
 *   evolve_check   Validates all documents, then the suspects again. If all conform to `next`,
 *                  writes must conform to both schemas until evolve_end.
 *   evolve_end     Makes `next` the schema, or discards it.
 *   evolve_fill    Rewrites the documents that are not yet in the schema's stored form.
 * One thread at a time changes a collection's schema: evolve_begin rejects a second one.
 */
#ifndef VEL_EVOLVE_H
#define VEL_EVOLVE_H

#include "db/engine.h"
#include "index/index.h"
#include "value/schema.h"

/* Begin a change to `next`, which may be NULL. Takes ownership of `next`, also on failure. Returns
 * VEL_OK; VEL_BUSY if another change is in progress; VEL_E_NOMEM. Without the GIL, like all
 * functions below. */
vel_status evolve_begin(vel_engine *e, vel_collection *c, vel_schema *next);
/* indexes: referenced by the caller; they must accept the documents as `next` stores them. Returns
 * VEL_OK, or VEL_MISMATCH if documents violate `next`. *report then lists the first few: the id and
 * the reason of each, both as a u16 size followed by the bytes. Reads from disk. */
vel_status evolve_check(vel_engine *e, vel_collection *c, vel_index *const *indexes, size_t count,
                        vel_buffer *report, vel_error *error);
/* take: whether `next` becomes the schema. */
void evolve_end(vel_engine *e, vel_collection *c, bool take);
/* *count: the number of documents rewritten. Fails as engine_apply does; earlier batches remain. */
vel_status evolve_fill(vel_engine *e, vel_collection *c, uint64_t *count, vel_error *error);

#endif
