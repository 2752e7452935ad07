/* pass.h: takes the steps that the policy for disk space decides.
 *
 * A pass without a demand ends after one step. Any other continues until nothing is left to do in
 * the segments that existed when it began.
 *
 * Threads: requires compaction_lock and catalog_lock. It releases the latter between steps.
 */
#ifndef VEL_PASS_H
#define VEL_PASS_H

#include "db/engine.h"
#include "log/space_policy.h"

typedef struct {
    int64_t reclaimed;  /* bytes; a rewrite can also add some */
    uint32_t steps;     /* that have succeeded */
    bool rolled;
} pass_result;

/* A segment that is corrupt, or whose output does not fit on the disk, is skipped, and the first
 * such error is returned at the end. */
vel_status pass_run(vel_engine *e, unsigned demand, pass_result *result, vel_error *error);
/* Yield catalog_lock, so that other threads wait for one step rather than for the entire pass. */
void pass_yield_catalog_lock(vel_engine *e);

#endif
