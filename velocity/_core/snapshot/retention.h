/* retention.h: the writers' side of snapshots: which records they retain, and when they revoke a
 * snapshot instead. A snapshot never makes a write fail.
 *
 * A record is retained once for all snapshots, and only if one of them sees it. Space therefore
 * follows the number of changed documents, not of writes. A record in memory is copied. If memory
 * is limited and there is a log, only the first ones are, and later versions refer to their
 * segments. Compaction proceeds, but the files of those segments stay (log/retired.h).
 *
 * A version is not copied into the output of a compaction, where a recovery could resurrect it.
 *
 * Threads: commit_lock, unless stated otherwise.
 */
#ifndef VEL_RETENTION_H
#define VEL_RETENTION_H

#include "snapshot/snapshot.h"

/* The change of a document that is about to be published. */
typedef struct {
    vel_ref old;        /* the block to replace; 0: none, or the batch has written it */
    int64_t old_stamp;
    int64_t new_stamp;  /* INT64_MAX for a delete */
} retained_change;

VEL_INLINE bool retention_is_on(const vel_collection *c) {
    return vel_unlikely(atomic_get_acquire(&c->views) != NULL);
}
/* Call it after publication_begin, and before the operation changes a table, an index or ids. */
void retention_add(vel_engine *e, const vel_write *w, retained_change change);
/* For tests of the tests: retain nothing, so that snapshots return wrong results. Any thread. */
void retention_switch_off(bool off);

/* Whether the versions take half of the memory that they may. Needs no lock. */
bool retention_nears_limit(const vel_engine *e);
/* Revoke snapshots until the versions are within their limit. */
void retention_enforce(vel_engine *e);
VEL_INLINE bool retention_uses_memory(const vel_engine *e) {
    return vel_unlikely(atomic_get_relaxed(&e->snapshots.memory));
}
/* Whether closing a snapshot may take long enough to release the GIL for it. Needs no lock. */
VEL_INLINE bool retention_is_large(const vel_engine *e) {
    return atomic_get_relaxed(&e->snapshots.memory) > (uint64_t)1 << 20;
}
/* Revoke the snapshots that keep the files of retired segments, and delete these. Returns their
 * size. Requires: without commit_lock and the GIL. */
uint64_t retention_free_disk(vel_engine *e);
/* Likewise, but it revokes snapshots only if the disk is nearly full. */
uint64_t retention_trim_disk(vel_engine *e);

#endif
