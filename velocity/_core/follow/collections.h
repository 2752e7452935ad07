/* collections.h: gives a follower the collections that a manifest lists.
 *
 * Threads: requires the follower's lock.
 */
#ifndef VEL_COLLECTIONS_H
#define VEL_COLLECTIONS_H

#include "follow/follower.h"

/* Drop the collections that the manifest does not list, add the new ones, and take over the field
 * names and metadata of all. Pass *dropped to collections_clear, also after a failure. Returns
 * VEL_OK or VEL_E_*. Requires commit_lock. */
vel_status collections_follow(vel_follower *f, const vel_manifest *m, vel_buffer *dropped,
                              vel_error *error);
/* Free the documents of these collections, and the buffer. Requires not commit_lock. */
void collections_clear(vel_engine *e, vel_buffer *dropped);
/* Drop all indexes of a collection, because one of them cannot hold a document (VEL_E_UNINDEXABLE):
 * the owner did not have it then. The Python layer rebuilds the others. Requires commit_lock. */
void collections_drop_indexes(vel_follower *f, uint32_t id);

#endif
