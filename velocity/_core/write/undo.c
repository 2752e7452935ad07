/* undo.c: see undo.h. */
#include "write/undo.h"

#include "db/block.h"
#include "db/engine.h"
#include "db/publication.h"
#include "index/index.h"
#include "keydir/prune.h"
#include "snapshot/snapshot.h"
#include "write/ids.h"

static void undo_one(vel_engine *e, const vel_undo *u) {
    vel_collection *c = u->collection;
    if (c->dropped) return;
    ids_close(c);
    index_multikey_restore(c);
    vel_published old = {u->old_ref, u->old_size, u->old_expiry};
    vel_published with = {0, u->new_size, u->new_expiry};
    if (u->new_size) {
        with.ref = engine_find_address(e, c, u->hash, u->address);
        vel_assert(with.ref);
    }
    if (old.ref) {
        /* Rolling back a put reuses its slot; a delete may need a new one. If a reservation fails,
         * the write stays visible until the next open recovers the document from the log. */
        if (!with.ref && table_reserve(&c->table, &u->hash, 1)) return;
        if (old.expiry && expiry_reserve(&e->expiry, c->expiry, 1)) return;
        if (u->indexes && index_undo_reserve(e, u->indexes)) return;
        publish_put(e, c, u->hash, &with, &old);
    } else if (with.ref) {
        publish_delete(e, c, u->hash, &with);
    }
    if (with.ref) epoch_retire(&e->limbo, &e->slab, with.ref);
    if (u->indexes) index_undo_apply(e, u->indexes);
}

void engine_undo(vel_engine *e) {
    engine_requires_lock(e);
    uint64_t durable = atomic_get_acquire(&e->log.durable_seq);
    engine_undo_trim(e);
    if (!e->undo_count) return;
    publication_begin_all(e);
    snapshots_revoke_all(e, REVOKED_ROLLBACK);
    /* The rollback may write to unloaded ranges. */
    if (engine_uses_memtables(e)) atomic_set_relaxed(&e->keyspaces.read, true);
    while (e->undo_count && e->undo[e->undo_count - 1].seq > durable) {
        vel_undo *u = &e->undo[--e->undo_count];
        undo_one(e, u);
        free(u->indexes);
    }
    publication_end(e, true);
    vel_assert(!e->undo_count);
}

void engine_undo_trim(vel_engine *e) {
    engine_requires_lock(e);
    if (engine_is_interleaving(e)) return;  /* the suspended batch may be filling in its entries */
    uint64_t durable = atomic_get_acquire(&e->log.durable_seq), kept = 0, i = 0;
    while (i < e->undo_count && e->undo[i].seq <= durable) {
        if (e->undo[i].old_ref) epoch_retire(&e->limbo, &e->slab, e->undo[i].old_ref);
        free(e->undo[i].indexes);
        i++;
    }
    if (!i) return;
    for (; i < e->undo_count; i++) e->undo[kept++] = e->undo[i];
    e->undo_count = kept;
}

void engine_undo_collect(vel_engine *e) {
    commit_lock_take(&e->commit_lock);
    engine_undo_trim(e);
    commit_lock_release(&e->commit_lock);
    engine_collect(e);
}

vel_status engine_undo_reserve(vel_engine *e, size_t count) {
    engine_requires_lock(e);
    return array_reserve(e->undo, e->undo_count, e->undo_capacity, count, 64);
}
