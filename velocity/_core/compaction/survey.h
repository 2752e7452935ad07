/* survey.h: describes an engine's log to the policy for disk space (log/space_policy.h).
 *
 * Threads: any; takes commit_lock. A plan's positions are valid only under compaction_lock.
 */
#ifndef VEL_SURVEY_H
#define VEL_SURVEY_H

#include "db/engine.h"
#include "log/space_policy.h"

/* Which segments a plan may have, and why. Zeroed, it is that of background compaction. */
typedef struct {
    unsigned demand;
    uint64_t begin, end;    /* their log addresses; an end of 0 is no limit */
    uint64_t round;         /* unless it is 0, those that this round has visited are skipped */
    /* Unless it is 0, the outputs from this id on were written after all tombstones before `end`,
     * whatever the timestamps of those are. */
    uint64_t first_output;
    bool one_input;         /* the disk has no space for the output of several segments */
    bool overtakes;         /* feed readers retain nothing */
} survey_scope;

typedef struct {
    space_plan plan;
    bool held_back;         /* there is no action only because of feed readers */
    bool postponed;         /* outside a round: there may be one later, even without writes */
} survey_result;

/* Returns VEL_OK or VEL_E_NOMEM. */
vel_status survey_log(vel_engine *e, const survey_scope *scope, survey_result *out);

#endif
