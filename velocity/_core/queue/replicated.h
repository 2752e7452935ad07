/* replicated.h: makes the calls of a queue deterministic, for an engine that applies a replicated
 * log. Any change to the writes of a call requires a new version of the cluster's protocol: see
 * queue_has_old_rules.
 *
 * Nodes differ, and can restart at any point. A replica removes each difference:
 * - Of equal index entries, it reads all and takes the lowest id.
 * - It measures jobs by their portable size, which does not depend on the name dictionary.
 * - Before each batch of a call and at the end of each entry, it unblocks every job whose turn has
 *   come, in the order of the keys. Notes and a sweep then give the same writes. A job that an
 *   index rejects dies, because no call could report the error.
 * - Unblocking stops at an expired job. A claim or a step of expiry removes that, which notes the
 *   key again.
 * - A call writes one batch per claimed or promoted job. Each stores the call's progress in the
 *   replica's marker, from which the call resumes after a crash or a snapshot.
 * - Only the proposing node considers its free memory.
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
