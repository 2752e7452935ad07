/* publish.h: makes a change to a document visible to readers: slot, counts, expiry and cache.
 *
 * Threads: commit_lock.
 */
#ifndef VEL_PUBLISH_H
#define VEL_PUBLISH_H

#include "db/engine.h"

/* The block, size and expiry of a record that is published or removed. Size 0: no record. */
typedef struct { vel_ref ref; uint32_t size; int64_t expiry; } vel_published;

/* These functions update the published state: slot, counts, live bytes, expiry and cache. Apply,
 * rollback and expiry all use them. They cannot fail. They require commit_lock and expiry_reserve,
 * and table_reserve for an insert. The caller retires the old block. */
void publish_put(vel_engine *e, vel_collection *c, uint64_t hash, const vel_published *old,
                 const vel_published *with);
void publish_delete(vel_engine *e, vel_collection *c, uint64_t hash, const vel_published *old);
/* The bookkeeping of publish_put for a logged overwrite without an expiry, whose slot and change
 * count were swapped earlier (write/lock_free.h). The caller publishes the write buffer. */
void publish_account(vel_engine *e, vel_collection *c, uint64_t hash, vel_ref old, vel_ref with);
/* Prefetch the memory that they read for a document. */
void publish_prefetch(const vel_engine *e, const vel_collection *c, uint64_t hash);

#endif
