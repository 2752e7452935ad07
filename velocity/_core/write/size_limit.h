/* size_limit.h: the limits on the size of documents and batches that several nodes store.
 *
 * The stored size of a body depends on the node's name dictionary (value/names.h). Its *portable
 * size* counts every field name in full instead. That is equal on all nodes, and at least the
 * stored size on any of them. So what is within a limit by its portable size fits everywhere, and
 * the rest is rejected everywhere.
 *
 * Thread-safe.
 */
#ifndef VEL_SIZE_LIMIT_H
#define VEL_SIZE_LIMIT_H

#include "db/engine.h"

/* The size by which a body counts against a limit: portable in a replica, otherwise as stored. */
size_t size_for_limits(const vel_engine *e, const vel_collection *c, const uint8_t *body,
                       size_t size);

/* Set whether the log entries that this thread applies are subject to size_limit_check. */
void size_limit_use_for_entries(bool on);
bool size_limit_is_used_for_entries(void);

/* Whether the batches that this thread applies to an engine are subject to size_limit_check. */
VEL_INLINE bool size_limit_applies(const vel_engine *e) {
    if (e->options.deterministic) return size_limit_is_used_for_entries();
    return e->options.monotonic_stamps;  /* eventual collections */
}

/* Check a record that a batch of `count` operations writes. *total is the portable size of the
 * batch so far, initially 0. Returns VEL_OK or VEL_E_TOO_LARGE. */
vel_status size_limit_check(const vel_engine *e, const vel_collection *c, const vel_record *record,
                            size_t count, uint64_t *total, vel_error *error);

#endif
