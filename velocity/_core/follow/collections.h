/* collections.h: updates the collections of a read-only follower to match a manifest.
 *
 * Threads: requires the follower's lock.
 */
#ifndef VEL_COLLECTIONS_H
#define VEL_COLLECTIONS_H

#include "follow/follower.h"

/* Drop the collections that the manifest does not list, add the new ones, and update the field
 * names and metadata of all. Pass *dropped to collections_clear, also after a failure. Returns
 * VEL_OK or VEL_E_*. Requires commit_lock. */
vel_status collections_follow(vel_follower *f, const vel_manifest *m, vel_buffer *dropped,
                              vel_error *error);
/* Free the documents of these collections, and the buffer. commit_lock must not be held. */
void collections_clear(vel_engine *e, vel_buffer *dropped);
/* Drop all indexes of a collection because one of them rejects a document (VEL_E_UNINDEXABLE): the
 * owner did not have that index at the time of the write. The Python layer rebuilds the others.
 * Requires commit_lock. */
void collections_drop_indexes(vel_follower *f, uint32_t id);

#endif
