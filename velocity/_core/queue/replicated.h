/* replicated.h: makes the calls of a queue deterministic, for an engine that applies a replicated
 * log. docs/internals/queue.md has the argument. Any change to the writes of a call requires a new
 * version of the cluster's protocol: see queue_has_old_rules.
 *
 * Threads: the one that applies the log. Requires: engine_enter. Results: as in queue.h.
 */
#ifndef VEL_QUEUE_REPLICATED_H
#define VEL_QUEUE_REPLICATED_H

#include "queue/queue.h"

/* Set queue_has_old_rules for the entries that follow. */
VEL_INLINE void replica_use_old_rules(vel_engine *e, bool old) {
    atomic_set_relaxed(&e->has_old_queue_rules, old);
}

/* Unblock every job whose turn has come, in the order of their keys. The writes depend only on the
 * documents, and not on the notes that this node has. Requires: q->is_replica. */
vel_status replica_unblock(vel_queue *q);
/* Do that at the time after q->progress.clock, and set the time of the call's next batch. */
vel_status replica_begin_step(vel_queue *q);

/* These two never wait, and return true if they cannot tell. */
bool replica_may_unblock(vel_engine *e, vel_collection *c);
bool replica_may_have_leases(vel_engine *e, const vel_collection *c);

#endif
