/* ids.c: see ids.h. */
#include "write/ids.h"

#include "db/batch_seq.h"
#include "db/block.h"
#include "db/tree_read.h"
#include "db/wake.h"
#include "db/work.h"
#include "db/yield.h"
#include "keydir/evict.h"
#include "keydir/partition.h"
#include "keydir/read.h"

#define BUILD_SLICE 64                     /* ids inserted per lock hold: tens of microseconds */
#define BUILD_SORTED ((size_t)512 << 10)   /* ids that are sorted at a time */
#define OVERFLOW_IDLE 5u                   /* seconds */

void ids_close(vel_collection *c) {
    ids_count_added(c);
    latch_close(&c->ids_latch);
    btree_close(&c->ids);
    c->ids.write_buffer = NULL;
    c->ids.keyspace = 0;
    c->ids_complete = false;
    latch_open(&c->ids_latch);
}

static uint32_t seconds_now(void) { return (uint32_t)(clock_monotonic_ns() / 1000000000); }

void ids_trim(vel_engine *e) {
    engine_requires_lock(e);
    if (!slab_is_open(&e->overflow)) return;
    uint32_t now = seconds_now();
    for (uint32_t i = 0; i < e->alive_count; i++) {
        vel_collection *c = e->alive[i];
        if (ids_overflow(e, c) && c->ids_complete && now - c->ids_read_at >= OVERFLOW_IDLE)
            ids_close(c);
    }
    if (!e->overflow.used) slab_close(&e->overflow);
}

vel_status ids_open(vel_engine *e, vel_collection *c) {
    engine_requires_lock(e);
    vel_btree unloaded;
    vel_status status = btree_open_unloaded(&unloaded, &e->slab, &c->ids, c->documents);
    if (status) return status;
    latch_close(&c->ids_latch);
    c->ids = unloaded;
    c->ids_complete = true;
    latch_open(&c->ids_latch);
    return VEL_OK;
}

/* --- writers ---------------------------------------------------------------------------------- */

/* btree_reserve, retried after reclaiming retired records. */
static vel_status tree_reserve(vel_engine *e, vel_collection *c, size_t inserts) {
    vel_status status = btree_reserve(&c->ids, inserts);
    if (vel_likely(!status)) return VEL_OK;
    epoch_collect(&e->limbo, &e->slab);
    return btree_reserve(&c->ids, inserts);
}

/* Whether an operation adds an id that the hash table did not have before the batch. */
static bool adds_id(const vel_write *w, const write_plan *p) {
    return p->writes && !p->deletes && !p->old.ref && ids_has_tree(w->collection);
}

static vel_status insert_new_ids(vel_engine *e, const vel_write *writes, const write_plan *plans,
                                 size_t count) {
    for (size_t i = 0; i < count; i++) {
        const vel_write *w = &writes[i];
        if (!adds_id(w, &plans[i])) continue;
        yield_step(e, "ids");
        vel_status status = tree_reserve(e, w->collection, 1);
        if (status) {
            ids_release_all(writes, plans, i);
            return status;
        }
        batch_seq_begin(e, w->collection);
        ids_change(w->collection, w->id, w->id_size, false);
    }
    return VEL_OK;
}

vel_status ids_reserve_all(vel_engine *e, const vel_write *writes, const write_plan *plans,
                           size_t count) {
    vel_status status = insert_new_ids(e, writes, plans, count);
    /* An id that a batch deletes and puts again is removed and reinserted at publication. */
    size_t repeated = 0;
    for (size_t i = 0; i < count; i++) repeated += plans[i].writes && plans[i].was_written;
    for (size_t i = 0; !status && repeated && i < count; i++) {
        if (!plans[i].writes || !plans[i].was_written || !ids_has_tree(writes[i].collection))
            continue;
        if ((status = tree_reserve(e, writes[i].collection, repeated)))
            ids_release_all(writes, plans, count);
    }
    return status;
}

void ids_release_all(const vel_write *writes, const write_plan *plans, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (adds_id(&writes[i], &plans[i]))
            ids_change(writes[i].collection, writes[i].id, writes[i].id_size, true);
}

void ids_change(vel_collection *c, const uint8_t *id, uint32_t size, bool deletes) {
    latch_close(&c->ids_latch);
    if (deletes) btree_remove(&c->ids, id, size);
    else btree_insert(&c->ids, id, size);
    latch_open(&c->ids_latch);
}

/* --- building --------------------------------------------------------------------------------- */

typedef struct {
    vel_engine *e;
    vel_collection *c;
    vel_buffer strings;  /* ids in radix_sort_strings format, each after its u64 log address */
    vel_buffer items;    /* radix_item */
    uint64_t changes;    /* the collection's change count before they were collected */
} builder;

/* A logged_visit callback. */
static vel_status collect_id(void *context, const uint8_t *record, uint64_t header) {
    builder *b = context;
    uint32_t size = record_id_size(record);
    vel_status status = buffer_reserve(&b->strings, 12 + (size_t)size);
    if (!status) status = buffer_reserve(&b->items, sizeof(radix_item));
    if (status) return status;
    uint8_t *to = b->strings.data + b->strings.size;
    store_u64(to, header & BLOCK_ADDRESS);
    store_u32(to + 8, size);
    memcpy(to + 12, record_id(record), size);
    radix_item item = {0, b->strings.size + 8};
    memcpy(b->items.data + b->items.size, &item, sizeof item);
    b->strings.size += 12 + (size_t)size;
    b->items.size += sizeof item;
    return VEL_OK;
}

/* Whether the document of a collected id still exists. Reads the log only if the document has since
 * been rewritten and become cold. Requires commit_lock. */
static vel_status still_exists(const builder *b, const uint8_t *string, bool *exists,
                               vel_error *error) {
    engine_requires_lock(b->e);
    vel_engine *e = b->e;
    const uint8_t *id = string + 4;
    uint32_t size = load_u32(string);
    uint64_t address = load_u64(string - 8), hash = engine_hash(e, id, size);
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    bool unknown = false;
    *exists = true;
    if (b->c->change_count == b->changes) return VEL_OK;
    vel_status status = partitions_fault_in(e, b->c, hash, false, error);
    if (status) return status == VEL_BUSY ? VEL_END : status;
    table_probe_begin(&b->c->table, hash, &probe);
    while ((ref = table_probe_next(&probe, &position))) {
        const uint8_t *block = slab_at(&e->slab, ref);
        if (address && (block_header(block) & BLOCK_ADDRESS) == address) return VEL_OK;
        if (block_is_cold(e, block)) unknown = true;
        else if (record_has_id(block_record(e, block), id, size)) return VEL_OK;
    }
    *exists = false;
    if (!unknown) return VEL_OK;
    vel_found found;
    e->scratch.size = 0;
    status = engine_find(e, b->c, hash, id, size, false, &found, error);
    *exists = !status && found.ref;
    return status;
}

/* Requires commit_lock. VEL_END: the tree may have been discarded. */
static vel_status insert_slice(const builder *b, const radix_item *items, size_t count,
                               vel_error *error) {
    engine_requires_lock(b->e);
    vel_status status = engine_readable(b->e, b->c);
    if (!status) evict_if_needed(b->e);
    if (!status && !ids_has_tree(b->c)) status = VEL_END;
    for (size_t i = 0; i < count && !status; i++) {
        const uint8_t *string = b->strings.data + items[i].value;
        bool exists;
        status = still_exists(b, string, &exists, error);
        if (status || !exists) continue;
        status = tree_reserve(b->e, b->c, 1);
        if (!status) ids_change(b->c, string + 4, load_u32(string), false);
    }
    return status;
}

/* Insert in ascending order, which is several times faster. */
static vel_status insert_sorted(builder *b, vel_error *error) {
    size_t count = b->items.size / sizeof(radix_item);
    vel_status status = buffer_reserve(&b->items, b->items.size);
    if (status) return status;
    radix_item *items = (radix_item *)(void *)b->items.data;
    radix_sort_strings(b->strings.data, items, items + count, count, 0);
    for (size_t from = 0; !status && from < count; from += BUILD_SLICE) {
        if (atomic_get_relaxed(&b->e->closing)) return VEL_E_CLOSED;
        commit_lock_take(&b->e->commit_lock);
        status = insert_slice(b, items + from,
                              count - from < BUILD_SLICE ? count - from : BUILD_SLICE, error);
        commit_lock_release(&b->e->commit_lock);
        if (commit_lock_is_wanted(&b->e->commit_lock)) background_yield();
    }
    return status;
}

static vel_status fill(builder *b, vel_error *error) {
    vel_walk walk = {0};
    vel_status status = VEL_OK;
    while (!status && !walk.done) {
        b->strings.size = b->items.size = 0;
        b->changes = collection_changes(b->c);
        while (!status && !walk.done && b->items.size < BUILD_SORTED * sizeof(radix_item))
            status = walk_next(b->e, b->c, &walk, collect_id, b, error);
        if (!status) status = insert_sorted(b, error);
    }
    walk_close(&walk);
    return status;
}

/* Requires: this thread has set ids_building. */
static vel_status build(vel_engine *e, vel_collection *c, vel_slab *slab, vel_error *error) {
    builder b = {.e = e, .c = c};
    commit_lock_take(&e->commit_lock);
    vel_status status = engine_readable(e, c);
    if (!status && !slab_is_open(slab)) status = slab_open(slab, 0);
    latch_close(&c->ids_latch);
    if (!status) status = btree_open(&c->ids, slab);
    if (!status && !ids_overflow(e, c)) keyspaces_add(e, &c->ids);
    latch_open(&c->ids_latch);
    commit_lock_release(&e->commit_lock);
    if (!status) status = fill(&b, error);
    commit_lock_take(&e->commit_lock);
    if (!status && !ids_has_tree(c)) status = VEL_END;
    if (status && ids_has_tree(c)) ids_close(c);
    latch_close(&c->ids_latch);
    c->ids_complete = !status;
    latch_open(&c->ids_latch);
    c->ids_read_at = seconds_now();
    evict_request(e);
    commit_lock_release(&e->commit_lock);
    buffer_free(&b.strings);
    buffer_free(&b.items);
    return status;
}

/* Setting the flag waits until no other thread has it. */
static void set_building(vel_engine *e, vel_collection *c, bool building) {
    commit_lock_take(&e->commit_lock);
    while (building && c->ids_building) commit_lock_wait(&e->commit_lock, &e->ids_built);
    c->ids_building = building;
    if (!building) pthread_cond_broadcast(&e->ids_built);
    commit_lock_release(&e->commit_lock);
}

/* Build the tree unless it is complete. Without the GIL. */
static vel_status ensure_built(vel_engine *e, vel_collection *c, vel_error *error) {
    vel_status status = VEL_END;
    set_building(e, c, true);
    while (status == VEL_END) {
        commit_lock_take(&e->commit_lock);
        bool done = c->ids_complete;
        commit_lock_release(&e->commit_lock);
        status = done ? VEL_OK : build(e, c, &e->slab, error);
        if (status == VEL_E_MEMORY_LIMIT) {
            status = build(e, c, &e->overflow, error);
            background_wake_flusher(e);  /* for ids_trim */
        }
    }
    set_building(e, c, false);
    return status;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* VEL_END: the cursor *at has stopped before an unloaded range. */
static vel_status copy_slice(const vel_collection *c, const vel_range *r, bool reverse,
                             size_t limit, vel_id *ids, size_t *count, vel_buffer *arena,
                             btree_cursor *at) {
    *count = arena->size = 0;
    if (reverse) btree_seek(&c->ids, at, r->to, r->to_size, true);
    else btree_seek(&c->ids, at, r->from, r->from_size, false);
    while (*count < limit && btree_next(at) && !range_is_passed(r, at)) {
        vel_status status = buffer_reserve(arena, at->size);
        if (status) return status;
        memcpy(arena->data + arena->size, at->key, at->size);
        ids[(*count)++] = (vel_id){arena->size, at->size};
        arena->size += at->size;
    }
    work_examine(*count);
    return vel_unlikely(at->unloaded) ? VEL_END : VEL_OK;
}

/* copy_slice without commit_lock. Returns VEL_BUSY if that is needed. */
static vel_status read_unlocked(vel_engine *e, vel_collection *c, const vel_range *r, bool reverse,
                                size_t limit, vel_id *ids, size_t *count, vel_buffer *arena) {
    latch_enter(&c->ids_latch);
    vel_status status = engine_readable(e, c);
    if (!status && !c->ids_complete && !ids_buffered_only(c)) status = VEL_BUSY;
    if (status) latch_leave(&c->ids_latch);
    else status = tree_read(e, &c->ids, &c->ids_latch, r, reverse, limit, arena, count);
    if (status) *count = 0;
    for (size_t i = 0, at = 0; i < *count; at += 4 + ids[i++].size)
        ids[i] = (vel_id){at + 4, load_u32(arena->data + at)};
    return status;
}

vel_status ids_read(vel_engine *e, vel_collection *c, const vel_range *range, bool reverse,
                    size_t limit, bool attached, vel_id *ids, size_t *count, vel_buffer *arena,
                    bool *settled, vel_error *error) {
    vel_status status = VEL_BUSY;
    *count = 0;
    while (status == VEL_BUSY) {
        *settled = attached ? commit_lock_try(&e->commit_lock) : run_view_try_lock(e);
        if (!*settled) {
            if (!attached) status = read_unlocked(e, c, range, reverse, limit, ids, count, arena);
            if (attached || status != VEL_BUSY) return status;
            commit_lock_take(&e->commit_lock);
            *settled = true;
        }
        status = engine_readable(e, c);
        if (!status && ids_buffered_only(c) && e->keyspaces.read && !e->keyspaces.lost)
            status = ids_open(e, c);
        if (!status && !c->ids_complete) status = VEL_BUSY;
        if (!status && !attached) evict_if_needed(e);
        if (vel_unlikely(ids_overflow(e, c))) c->ids_read_at = seconds_now();
        btree_cursor at;
        /* Also ends with VEL_BUSY if the tree was discarded because a run is corrupt. */
        while (!status &&
               (status = copy_slice(c, range, reverse, limit, ids, count, arena, &at)) == VEL_END)
            status = keyspaces_fault_in_next(e, &c->ids, &c->ids_latch, &at, attached, error);
        commit_lock_release(&e->commit_lock);
        if (attached || status != VEL_BUSY) return status;
        vel_status built = ensure_built(e, c, error);
        if (built) return built;
    }
    return status;
}

bool ids_count(vel_engine *e, vel_collection *c, const vel_range *r, uint64_t *count) {
    *count = collection_count(c);
    if (!commit_lock_try(&e->commit_lock)) return false;
    bool exact = !engine_readable(e, c) && c->ids_complete;
    if (exact) {
        *count = btree_count_range(&c->ids, r->from, r->from_size, r->to, r->to_size);
        exact = !c->ids.unloaded_count ||
                !btree_bound_unloaded(&c->ids, r->from, r->from_size, r->to, r->to_size);
    }
    commit_lock_release(&e->commit_lock);
    return exact;
}
