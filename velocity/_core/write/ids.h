/* ids.h: keeps the ids of a collection in byte order, in a B-tree.
 *
 * Until the first scan, inserted and deleted ids are only recorded in the write buffer. The sorted
 * runs (SSTables) therefore have them in order, and the scan creates a tree that is a single
 * unloaded range. From then on, writers maintain the tree.
 *
 * If the runs lack the ids, the first scan builds the tree from the documents, concurrently with
 * writes. This is the case without a directory, with max_memory, after corruption of the runs, and
 * after a failed sync has rolled back writes.
 *
 * A read must work at max_memory, and must not take the memory that draining a queue needs. A tree
 * that does not fit is therefore built in the engine's overflow slab, which has no budget, and is
 * discarded a few seconds after its last scan.
 *
 * Threads: the tree changes under commit_lock and ids_latch. A reader holds commit_lock for one
 * slice of ids if it is free, and otherwise uses the latch and a run view (db/tree_read.h). One
 * thread at a time builds a tree: it sets the collection's ids_building, and takes commit_lock for
 * a few ids at a time.
 */
#ifndef VEL_IDS_H
#define VEL_IDS_H

#include "db/run_view.h"
#include "scan/scan.h"
#include "write/batch_plan.h"

/* Copy the first `limit` ids of a range (the last, if `reverse`) into `ids` and the arena, which is
 * cleared first. Includes the ids of expired documents. *settled: no batch was being applied.
 * Otherwise an id may belong to a document that is being inserted or deleted. attached: the caller
 * holds the GIL, and gets VEL_BUSY if the call would block or build the tree: retry without the
 * GIL. Returns VEL_OK; VEL_NOT_FOUND (dropped); or a read error. */
vel_status ids_read(vel_engine *e, vel_collection *c, const vel_range *range, bool reverse,
                    size_t limit, bool attached, vel_id *ids, size_t *count, vel_buffer *arena,
                    bool *settled, vel_error *error);
/* ids_read for a caller that reads the document of each id. */
VEL_INLINE vel_status ids_slice(vel_engine *e, vel_collection *c, const vel_range *range,
                                bool reverse, size_t limit, bool attached, vel_id *ids,
                                size_t *count, vel_buffer *arena, vel_error *error) {
    return ids_read(e, c, range, reverse, limit, attached, ids, count, arena, &(bool){0}, error);
}
/* Count the ids of a range, including those of expired documents. Never waits. Returns false if
 * *count is an estimate: the lock is held, or ids_slice has not loaded both ends of the range. */
bool ids_count(vel_engine *e, vel_collection *c, const vel_range *range, uint64_t *count);

/* Hooks for writers. All require commit_lock. */

/* Ensure that ids_publish cannot fail for these operations. Requires: ids_fault_in for each. New
 * ids are inserted at once, which takes less memory than reserving for the worst case. On failure
 * the trees are unchanged. */
vel_status ids_reserve_all(vel_engine *e, const vel_write *writes, const write_plan *plans,
                           size_t count);
/* Roll back ids_reserve_all for the first `count` operations. */
void ids_release_all(const vel_write *writes, const write_plan *plans, size_t count);
/* Insert or remove an id. Requires for an insertion: reserved. */
void ids_change(vel_collection *c, const uint8_t *id, uint32_t size, bool deletes);
/* Discard the tree, because its contents can no longer be trusted. */
void ids_close(vel_collection *c);
/* Discard the idle trees of the overflow slab, and close it if none remains. */
void ids_trim(vel_engine *e);

VEL_INLINE bool ids_has_tree(const vel_collection *c) { return c->ids.root != 0; }
/* Whether the tree is in the overflow slab. Such a tree is not recorded in the runs. */
VEL_INLINE bool ids_overflow(const vel_engine *e, const vel_collection *c) {
    return c->ids.slab == &e->overflow;
}
/* Whether there is no tree yet, but all ids are recorded in the write buffer and the runs. */
VEL_INLINE bool ids_buffered_only(const vel_collection *c) {
    return !c->ids.root && c->ids.write_buffer;  /* a rebuild sets a tree's outside the latch */
}
/* Create the tree as one unloaded range. Returns VEL_OK, VEL_E_NOMEM or VEL_E_MEMORY_LIMIT. */
vel_status ids_open(vel_engine *e, vel_collection *c);

/* Fault in the key range that an operation may change, as keyspaces_fault_in does. A blind write
 * needs no fault-in, but is not possible if the batch has the id twice. */
VEL_INLINE vel_status ids_fault_in(vel_engine *e, const vel_write *w, const write_plan *p,
                                   bool nonblock, vel_error *error) {
    vel_btree *t = &w->collection->ids;
    if (vel_likely(!t->unloaded_count) || (p->old.ref && w->kind != WRITE_DELETE) ||
        (e->keyspaces.read && !p->previous))
        return VEL_OK;
    return keyspaces_fault_in(e, t, &w->collection->ids_latch, w->id, w->id_size, nonblock, error);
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
/* Make a scan that has read ahead read the ids again. */
VEL_INLINE void ids_count_added(vel_collection *c) {
    atomic_set_release(&c->ids_added, c->ids_added + 1);
}
/* Call it after an operation is published. `existed`: a document with this id existed before. */
VEL_INLINE void ids_publish(const vel_write *w, const write_plan *p, bool existed) {
    vel_collection *c = w->collection;
    if (existed != p->deletes) return;
    if (ids_buffered_only(c))
        write_buffer_add(c->ids.write_buffer, c->ids.keyspace, w->id, w->id_size, !existed);
    else if (vel_unlikely(ids_has_tree(c)) && (existed || p->was_written))
        ids_change(c, w->id, w->id_size, p->deletes);
    if (!existed) ids_count_added(c);
}

#endif
