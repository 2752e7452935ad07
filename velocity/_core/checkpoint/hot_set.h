/* hot_set.h: the hybrid mode's *hot set*: the documents in its cache, which it lists in a file
 * (hot_set_file.h) and loads again after the next open.
 *
 * The list is only advice. It names documents by collection id and tag, which writes, renames and
 * compaction do not change. Loading looks up each one's current record, so no list can produce a
 * wrong result, and no failure in this module fails a call.
 *
 * Threads: the hot set thread (background.h) loads and saves. The thread that closes the engine
 * saves once more, after that thread has exited. Neither holds a lock on entry, and both hold
 * commit_lock only for bounded steps.
 */
#ifndef VEL_HOT_SET_H
#define VEL_HOT_SET_H

#include "db/engine.h"

/* Load the listed documents into free cache space: the hottest first, and those of equal heat in
 * batches, each in log order. If the engine closes first, the hot set stays marked as loading.
 * Requires: the indexes are open (keyspaces.waiting is 0). */
void hot_set_load(vel_engine *e);
/* Replace the list with the contents of the cache. If only a part of the old list was loaded, its
 * other documents follow, so that a short-lived program does not erase them. It does nothing if no
 * document was read or written since the last save, or if the disk is nearly full. */
void hot_set_save(vel_engine *e);

#endif
