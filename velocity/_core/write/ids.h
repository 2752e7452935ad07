/* ids.h: keeps the ids of a collection in the order of their bytes.
 *
 * Until the first scan the ids that come and go are only *noted* in the journal. So the runs have
 * them in order, and the scan makes a tree of one gap. From then on writers keep the tree.
 *
 * Where the runs lack the ids, the first scan builds the tree from the documents, while writes go
 * on. That is so without a directory, with max_memory, after damage to the runs, and after a
 * failed sync has undone writes.
 *
 * Threads: commit_lock guards the tree, also for readers, who hold it for a slice of ids. A builder
 * holds the collection's ids_lock, which comes before commit_lock, and takes commit_lock for a few
 * ids at a time.
 */
#ifndef VEL_IDS_H
#define VEL_IDS_H

#include "scan/scan.h"
#include "write/batch_plan.h"

/* Copy at most `limit` ids of a range into ids and the arena, which is emptied first. They are the
 * first ones, or in reverse the last. Ids of expired documents are among them. attached: the thread
 * is attached, and VEL_BUSY comes back when it would have to wait or to build: call again without
 * the GIL. Returns VEL_OK; VEL_NOT_FOUND (dropped); VEL_E_MEMORY_LIMIT when there is no room for
 * the tree; other errors of reading. */
vel_status ids_slice(vel_engine *e, vel_collection *c, const vel_range *range, bool reverse,
                     size_t limit, bool attached, vel_id *ids, size_t *count, vel_buffer *arena,
                     vel_error *error);

/* The hooks of writers. Require commit_lock. */

/* Make sure that ids_publish cannot fail for these operations. Requires: ids_fault_in for each. New
 * ids are inserted at once, which takes less memory than reserving room for the worst case. After a
 * failure the trees are as before. */
vel_status ids_reserve_all(vel_engine *e, const vel_write *writes, const write_plan *plans,
                           size_t count);
/* Take back what ids_reserve_all did for the first `count` operations. */
void ids_release_all(const vel_write *writes, const write_plan *plans, size_t count);
void ids_change(vel_collection *c, const vel_write *w, bool deletes);
/* Drop the tree, because its right contents are unknown. */
void ids_close(vel_collection *c);

VEL_INLINE bool ids_has_tree(const vel_collection *c) { return c->ids.root != 0; }
/* Whether there is no tree yet, but the runs and the journal get all ids. */
VEL_INLINE bool ids_buffered_only(const vel_collection *c) {
    return c->ids.write_buffer && !c->ids.root;
}
/* Make the tree of noted ids: one gap. VEL_OK, VEL_E_NOMEM, VEL_E_MEMORY_LIMIT. */
vel_status ids_open(vel_engine *e, vel_collection *c);

/* Bring in the part of the tree that an operation may change, as keyspaces_fault_in does. A change
 * can be blind, unless a batch has the id twice. */
VEL_INLINE vel_status ids_fault_in(vel_engine *e, const vel_write *w, const write_plan *p,
                                   bool nonblock, vel_error *error) {
    vel_btree *t = &w->collection->ids;
    if (vel_likely(!t->unloaded_count) || (p->old.ref && w->kind != WRITE_DELETE) ||
        (e->keyspaces.read && !p->previous))
        return VEL_OK;
    return keyspaces_fault_in(e, t, NULL, w->id, w->id_size, nonblock, error);
}

VEL_INLINE vel_status ids_reserve(vel_engine *e, const vel_write *writes, const write_plan *plans,
                                  size_t count) {
    for (size_t i = 0; i < count; i++)
        if (vel_unlikely(ids_has_tree(writes[i].collection)))
            return ids_reserve_all(e, writes, plans, count);
    return VEL_OK;
}
VEL_INLINE void ids_release(const vel_write *writes, const write_plan *plans, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (vel_unlikely(ids_has_tree(writes[i].collection))) {
            ids_release_all(writes, plans, count);
            return;
        }
}
/* Call it when an operation is published. `existed`: there was a document with that id before. */
VEL_INLINE void ids_publish(const vel_write *w, const write_plan *p, bool existed) {
    vel_collection *c = w->collection;
    if (existed != p->deletes) return;
    if (ids_buffered_only(c))
        write_buffer_add(c->ids.write_buffer, c->ids.keyspace, w->id, w->id_size, !existed);
    else if (vel_unlikely(ids_has_tree(c)) && (existed || p->previous))
        ids_change(c, w, p->deletes);
}

#endif
