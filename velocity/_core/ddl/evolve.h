/* evolve.h: changes the schema of a collection concurrently with writes.
 *
 * plan_batch validates every write under commit_lock, so each write is validated against some
 * schema. A change has these steps:
 *   evolve_begin   From now on, written documents that violate `next` are recorded as suspects.
 *   evolve_check   Validates all documents, then the suspects again. If all conform to `next`,
 *                  writes must conform to both schemas until evolve_end. evolve_check_some does
 *                  this work ahead, in steps, and rejects no write.
 *   evolve_end     Makes `next` the schema, or discards it.
 *   evolve_fill    Rewrites the documents that are not yet in the schema's stored form.
 * One thread at a time changes a collection's schema: evolve_begin rejects a second one.
 */
#ifndef VEL_EVOLVE_H
#define VEL_EVOLVE_H

#include "db/engine.h"
#include "index/index.h"
#include "scan/scan.h"
#include "value/schema.h"

/* Begin a change to `next`, which may be NULL. Takes ownership of `next`, also on failure. Returns
 * VEL_OK; VEL_BUSY if another change is in progress; VEL_E_NOMEM. Without the GIL, like all
 * functions below. */
vel_status evolve_begin(vel_engine *e, vel_collection *c, vel_schema *next);

/* The progress of one change's check. It is freed before evolve_end. Neither function waits. */
typedef struct evolve_checker evolve_checker;
evolve_checker *evolve_checker_open(vel_engine *e, vel_collection *c);
void evolve_checker_close(evolve_checker *k);

/* indexes: referenced by the caller; they must accept the documents as `next` stores them. Returns
 * VEL_END, or VEL_MISMATCH if documents violate `next`. *report then lists the first few: the id
 * and the reason of each, both as a u16 size followed by the bytes. Reads from disk. */
vel_status evolve_check(evolve_checker *k, vel_index *const *indexes, size_t count,
                        vel_buffer *report, vel_error *error);
/* Like evolve_check, but returns VEL_OK once it has done `work` (base/step_work.h) in all. */
vel_status evolve_check_some(evolve_checker *k, uint64_t work, vel_index *const *indexes,
                             size_t count, vel_buffer *report, vel_error *error);
/* take: whether `next` becomes the schema. */
void evolve_end(vel_engine *e, vel_collection *c, bool take);
/* *count: the number of documents rewritten. Fails as engine_apply does; earlier batches remain. */
vel_status evolve_fill(vel_engine *e, vel_collection *c, uint64_t *count, vel_error *error);
/* Take a step of a walk, and list the documents that are not in the stored form of `schema`. It
 * appends their ids to *ids, as in a report, and their new sizes to *sizes, as uint32_t. */
vel_status evolve_find_unfilled(vel_engine *e, vel_collection *c, const vel_schema *schema,
                                vel_walk *walk, vel_buffer *ids, vel_buffer *sizes,
                                vel_error *error);

#endif
