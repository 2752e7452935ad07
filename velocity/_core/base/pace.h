/* pace.h: sizes the steps of a pass over a collection that writers keep adding to.
 *
 * Whole batches can commit while a pass waits for commit_lock, even if it does not yield. With
 * steps of a fixed size, the pass would take time exponential in the inserts per step. Each step
 * therefore also makes up for the writes since the previous one. */
#ifndef VEL_PACE_H
#define VEL_PACE_H

#include "base/base.h"

#define PACE_GAIN 2u         /* work per write that lets a pass gain on the writers */
#define CATCH_UP_MAX 32768u  /* per step; limits the pause of writers, and the memory pinned */

typedef struct {
    uint64_t writes;   /* the counter at the previous step; 0: start from the next one */
    uint64_t backlog;  /* work that later steps must make up for */
} vel_pace;

/* Return the documents or entries to add to this step: `gain` for each increment of `writes`,
 * which is a collection's size or its number of changes. */
VEL_INLINE uint64_t pace_catch_up(vel_pace *p, uint64_t writes, uint64_t gain) {
    if (p->writes && writes > p->writes) p->backlog += (writes - p->writes) * gain;
    p->writes = writes;
    uint64_t more = p->backlog < CATCH_UP_MAX ? p->backlog : CATCH_UP_MAX;
    p->backlog -= more;
    return more;
}

#endif
