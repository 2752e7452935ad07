/* evolve.h: changes the schema of a collection while others write to it.
 *
 * plan_batch checks every write under commit_lock, so each write is checked against some schema. A
 * change has these steps:
 *   evolve_begin   From now on, written documents that do not fit `next` are noted.
 *   evolve_check   Checks all documents, and then the noted ones again. If all fit `next`, writes
 *                  must fit both schemas until evolve_end.
 *   evolve_end     Makes `next` the schema, or forgets it.
 *   evolve_fill    Rewrites documents that are not yet stored as the schema wants them.
 * One thread at a time changes a collection's schema: evolve_begin refuses a second one.
 */
#ifndef VEL_EVOLVE_H
#define VEL_EVOLVE_H

#include "db/engine.h"
#include "index/index.h"
#include "value/schema.h"

/* Begin a change to `next`, which may be NULL. The function takes it over, also on failure. VEL_OK;
 * VEL_BUSY: another thread evolves it; VEL_E_NOMEM. Without the GIL, as all that follow. */
vel_status evolve_begin(vel_engine *e, vel_collection *c, vel_schema *next);
/* indexes: held by the caller; they must take the documents as `next` stores them. VEL_OK;
 * VEL_MISMATCH: documents break `next`, and *report has the first few: each id and what is wrong
 * with it, both as u16 size, bytes. Reads the disk. */
vel_status evolve_check(vel_engine *e, vel_collection *c, vel_index *const *indexes, size_t count,
                        vel_buffer *report, vel_error *error);
/* take: `next` becomes the schema. */
void evolve_end(vel_engine *e, vel_collection *c, bool take);
/* *count: how many documents were written. As engine_apply's errors; what was written stays. */
vel_status evolve_fill(vel_engine *e, vel_collection *c, uint64_t *count, vel_error *error);

#endif
