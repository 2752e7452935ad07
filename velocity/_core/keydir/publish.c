/* publish.c: see publish.h. */
#include "keydir/publish.h"

#include "db/block.h"
#include "db/engine.h"
#include "db/scan_marks.h"
#include "keydir/expiries.h"
#include "keydir/keydir.h"
#include "keydir/tag_filter.h"

/* New documents, and many replaced ones, are in the newest segment. */
VEL_INLINE vel_segment *segment_of(const vel_log *log, uint64_t address) {
    const log_item *newest = &log->map->items[log->map->count - 1];
    return address >= newest->first ? newest->segment : log_segment(log, address);
}

VEL_INLINE void count_live(vel_engine *e, const vel_collection *c, uint64_t hash,
                           const vel_published *p, int64_t sign) {
    if (e->directory) {
        uint64_t header = block_header(slab_at(&e->slab, p->ref));
        vel_segment *s = segment_of(&e->log, header & BLOCK_ADDRESS);
        s->live_bytes += (uint64_t)(block_bytes(header) * sign);
        s->live_count += (uint64_t)sign;
        keydir_record(e, c, hash, header, sign > 0);
        if (vel_unlikely(p->expiry)) expiries_record(e, c, hash, header, p->expiry, sign > 0);
    }
    if (p->expiry) atomic_set_relaxed(&e->expiry.live, e->expiry.live + (uint64_t)sign);
}

/* Show a change to run views, then to scans, and count it. Readers without the lock rely on this
 * order (lookup.h). */
VEL_INLINE void announce(vel_engine *e, vel_collection *c, uint64_t hash, vel_ref old) {
    if (e->directory) {
        write_buffer_publish(&e->keyspaces.write_buffer);
        if (old && vel_unlikely(marks_exist(c))) marks_remove(e, c, hash, old);
    }
    collection_changed(c, hash);
}

static void publish_cached(vel_engine *e, vel_collection *c, uint64_t hash, vel_ref old,
                           vel_ref with) {
    bool was_cached = old && !block_is_cold(e, slab_at(&e->slab, old));
    bool is_cached = !block_is_cold(e, slab_at(&e->slab, with));
    if (was_cached && is_cached) cache_replace(e, old, with);
    else if (is_cached) cache_insert(e, c, with, hash);
    else if (was_cached) cache_remove(e, c, old);
}

void publish_put(vel_engine *e, vel_collection *c, uint64_t hash, const vel_published *old,
                 const vel_published *with) {
    engine_requires_lock(e);
    if (e->options.bounded) publish_cached(e, c, hash, old->ref, with->ref);
    if (old->ref) table_replace(&c->table, hash, old->ref, with->ref);
    else table_insert(&c->table, hash, with->ref);
    if (!old->ref) atomic_set_release(&c->documents, c->documents + 1);
    if (!old->ref && vel_unlikely(c->filter != NULL)) tag_filter_add(c->filter, table_tag(hash));
    count_live(e, c, hash, with, 1);
    /* A document that keeps its expiry also keeps its heap entry. */
    if (with->expiry && with->expiry != old->expiry)
        expiry_push(&e->expiry, c->expiry, (expiry_entry){with->expiry, hash});
    if (old->ref) count_live(e, c, hash, old, -1);
    announce(e, c, hash, old->ref);
}

void publish_account(vel_engine *e, vel_collection *c, uint64_t hash, vel_ref old, vel_ref with) {
    engine_requires_mutex(e);
    if (e->options.bounded) publish_cached(e, c, hash, old, with);
    count_live(e, c, hash, &(vel_published){.ref = with}, 1);
    count_live(e, c, hash, &(vel_published){.ref = old}, -1);
}

void publish_delete(vel_engine *e, vel_collection *c, uint64_t hash, const vel_published *old) {
    engine_requires_lock(e);
    table_remove(&c->table, hash, old->ref);
    /* If the others with its tag were evicted, a rollback would restore this document alone. */
    if (e->options.sync_writes && table_has_tag(&c->table, hash))
        e->keyspaces.no_evict_seq = e->log.seq;
    atomic_set_release(&c->documents, c->documents - 1);
    count_live(e, c, hash, old, -1);
    if (e->options.bounded && !block_is_cold(e, slab_at(&e->slab, old->ref)))
        cache_remove(e, c, old->ref);
    announce(e, c, hash, old->ref);
}

void publish_prefetch(const vel_engine *e, const vel_collection *c, uint64_t hash) {
    engine_requires_lock(e);
    table_prefetch(&c->table, hash);
    if (!engine_evicts(e)) return;
    cache_prefetch(&e->cache, hash);
    tag_filter_prefetch(c->filter, table_tag(hash));
}
