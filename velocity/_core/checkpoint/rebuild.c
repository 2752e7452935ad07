/* rebuild.c: see rebuild.h. The catalog comes from the manifest and the documents from the
 * segments, which are processed from the newest operation to the oldest: the first operation seen
 * for an id is its current state. The bounded modes need only its log pointer; the others copy the
 * record. */
#include "checkpoint/rebuild.h"

#include "checkpoint/checkpoint.h"
#include "db/catalog.h"
#include "keydir/expiries.h"
#include "keydir/partition.h"
#include "replay/tail.h"
#include "value/name_define.h"
#include "write/ids.h"

#define PREFETCH_DISTANCE 12

static vel_status save_define(recovery *r, const segment_op *op) {
    if (array_reserve(r->define_at, r->define_count, r->define_capacity, 1, 64)) return VEL_E_NOMEM;
    vel_status status = buffer_reserve(&r->defines, 8 + op->payload_size);
    if (status) return status;
    r->define_at[r->define_count++] = r->defines.size;
    store_u32(r->defines.data + r->defines.size, op->collection);
    store_u32(r->defines.data + r->defines.size + 4, op->payload_size);
    memcpy(r->defines.data + r->defines.size + 8, op->payload, op->payload_size);
    r->defines.size += 8 + op->payload_size;
    return VEL_OK;
}

static vel_status rebuild_document(recovery *r, vel_segment *s, vel_collection *c,
                                   const log_entry *x) {
    vel_engine *e = r->e;
    vel_ref ref;
    const uint8_t *record = r->data.data + entry_offset(x) + OP_HEADER_SIZE;
    uint32_t size = record_size(record);
    bool cold = atomic_get_relaxed(&e->has_cold);
    uint64_t header = block_header_make(entry_address(x), size, x->expiry != 0);
    vel_status status = table_reserve(&c->table, &x->hash, 1);
    if (!status && x->expiry) status = expiry_reserve(&e->expiry, c->expiry, 1);
    uint64_t block_size = cold ? sizeof header : e->record_offset + (uint64_t)size;
    if (!status) status = slab_alloc(&e->slab, block_size, &ref);
    if (status) return status;
    uint8_t *block = slab_at(&e->slab, ref);
    store_u64(block, cold ? header | BLOCK_COLD : header);
    if (!cold) memcpy(block + e->record_offset, record, size);
    table_insert(&c->table, x->hash, ref);
    if (r->nonresident) return VEL_OK;  /* already counted */
    c->documents++;
    s->live_bytes += block_bytes(header);
    s->live_count++;
    keydir_record(e, c, x->hash, header, true);
    if (ids_buffered_only(c))
        write_buffer_add(c->ids.write_buffer, c->ids.keyspace, record_id(record),
                         record_id_size(record), true);
    if (x->expiry) {
        e->expiry.live++;
        expiry_push(&e->expiry, c->expiry, (expiry_entry){x->expiry, x->hash});
        expiries_record(e, c, x->hash, header, x->expiry, true);
    }
    return VEL_OK;
}

/* Whether the hash table has the document of an operation in the loaded segment. Requires: the
 * table has no cold documents. */
static bool is_in_table(const recovery *r, const vel_collection *c, const log_entry *x) {
    const vel_engine *e = r->e;
    const uint8_t *record = r->data.data + entry_offset(x) + OP_HEADER_SIZE;
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    table_probe_begin(&c->table, x->hash, &probe);
    while ((ref = table_probe_next(&probe, &position)))
        if (record_has_id(block_record(e, slab_at(&e->slab, ref)), record_id(record),
                          record_id_size(record)))
            return true;
    return false;
}

/* Sets *fresh if no newer operation on the same id has been seen. */
static vel_status mark_seen(recovery *r, const vel_collection *c, const log_entry *x, bool *fresh) {
    if (atomic_get_relaxed(&r->e->has_cold) || entry_kind(x) == OP_DELETE)
        return seen_add(&r->seen, x->collection, x->hash, x->check, fresh);
    *fresh = !(r->seen.count && seen_has(&r->seen, x->collection, x->hash, x->check)) &&
             !is_in_table(r, c, x);
    return VEL_OK;
}

static void view_op(const recovery *r, const log_entry *x, segment_op *op) {
    op_view(r->data.data + entry_offset(x), op);
}

static vel_status rebuild_entry(recovery *r, vel_segment *s, const log_entry *x) {
    bool fresh;
    vel_collection *c = catalog_by_id(r->e, x->collection);
    if (r->nonresident && !(c && x->hash && partition_is_nonresident(c, x->hash))) return VEL_OK;
    if (entry_kind(x) == OP_DEFINE) {
        segment_op op;
        view_op(r, x, &op);
        return save_define(r, &op);
    }
    if (!r->nonresident) {
        if (x->stamp > s->max_stamp) s->max_stamp = x->stamp;
        if (x->stamp > r->e->stamps.last) r->e->stamps.last = x->stamp;
        if (entry_kind(x) == OP_PUT) s->put_bytes += class_size(size_class(x->size));
        else s->tombstone_bytes += x->size;
    }
    if (!c) return VEL_OK;  /* dropped */
    if (entry_kind(x) == OP_PUT && !live_bitmap_has(s->bitmap, entry_offset(x))) return VEL_OK;
    vel_status status = mark_seen(r, c, x, &fresh);
    if (status || !fresh || entry_kind(x) != OP_PUT) return status;
    /* It stayed in the cache when its partition was evicted. */
    if (r->nonresident && engine_find_address(r->e, c, x->hash, entry_address(x))) return VEL_OK;
    return rebuild_document(r, s, c, x);
}

/* Load a sealed segment into r->data and get its entries. */
static vel_status entries_of(recovery *r, vel_segment *s, vel_entries *scanned,
                             const vel_entries **out) {
    vel_status status = segment_load(s, &r->data, r->error);
    *out = scanned;
    if (status || (scanned && scanned->entries)) return status;
    *out = &r->entries;
    r->entries.count = 0;
    return entries_scan(&r->entries, s, r->data.data, r->e->hash_seed, r->error);
}

/* Prefetch the memory that a later entry will access; every access would be a CPU cache miss. */
static void prefetch_entry(const recovery *r, const log_entry *x) {
    const vel_collection *c = catalog_by_id(r->e, x->collection);
    if (atomic_get_relaxed(&r->e->has_cold)) seen_prefetch(&r->seen, x->collection, x->hash);
    if (!c) return;
    table_probe probe;
    table_probe_begin(&c->table, x->hash, &probe);
    __builtin_prefetch(table_probe_home(&probe), 1);
}

vel_status rebuild_segment(recovery *r, uint32_t position) {
    vel_segment *s = r->e->log.list[position];
    vel_entries *scanned = r->scanned ? &r->scanned[position] : NULL;
    const vel_entries *all;
    vel_status status = entries_of(r, s, scanned, &all);
    for (size_t i = status ? 0 : all->count; !status && i-- > 0;) {
        if (i >= PREFETCH_DISTANCE) prefetch_entry(r, &all->entries[i - PREFETCH_DISTANCE]);
        status = rebuild_entry(r, s, &all->entries[i]);
    }
    if (scanned) entries_free(scanned);
    checkpoint_flush_if_full(r->e);
    return status;
}

vel_status rebuild_defines(recovery *r) {
    vel_status status = VEL_OK;
    for (uint32_t i = r->e->log.count; i-- > 0 && !status;) {
        const vel_entries *x = &r->scanned[i];
        bool loaded = false;
        for (size_t n = x->count; n-- > 0 && !status;) {
            segment_op op;
            if (x->entries[n].stamp > r->e->stamps.last) r->e->stamps.last = x->entries[n].stamp;
            if (entry_kind(&x->entries[n]) != OP_DEFINE) continue;
            if (!loaded) status = segment_load(r->e->log.list[i], &r->data, r->error);
            loaded = true;
            if (status) break;
            view_op(r, &x->entries[n], &op);
            status = save_define(r, &op);
        }
    }
    return status;
}

/* Append the tag of each operation in a segment, with its collection id in the upper 32 bits. */
static vel_status add_tags(const vel_entries *all, uint64_t from, vel_buffer *tags) {
    vel_status status = VEL_OK;
    for (size_t i = 0; i < all->count && !status; i++) {
        const log_entry *x = &all->entries[i];
        if (entry_kind(x) == OP_DEFINE || entry_offset(x) < from) continue;
        radix_item item = {(uint64_t)x->collection << 32 | table_tag(x->hash), 0};
        if ((status = buffer_reserve(tags, sizeof item))) break;
        memcpy(tags->data + tags->size, &item, sizeof item);
        tags->size += sizeof item;
    }
    return status;
}

/* Sort and deduplicate the tags. *count receives their number. */
static vel_status sort_tags(vel_buffer *tags, size_t *count) {
    size_t all = tags->size / sizeof(radix_item);
    vel_status status = buffer_reserve(tags, tags->size);
    radix_item *items = (radix_item *)(void *)tags->data;
    *count = 0;
    if (status || !all) return status;
    *count = radix_sort_unique(items, items + all, all);
    return VEL_OK;
}

vel_status rebuild_changed(recovery *r) {
    vel_engine *e = r->e;
    const runs_tail *tail = e->keyspaces.tail;
    vel_buffer tags = {0};
    size_t count = 0;
    vel_status status = VEL_OK;
    for (uint32_t i = tail->position; i < e->log.count && !status; i++) {
        const vel_entries *all = &r->scanned[i];
        if (!all->entries) status = entries_of(r, e->log.list[i], NULL, &all);
        if (!status) status = add_tags(all, i == tail->position ? tail->offset : 0, &tags);
    }
    if (!status) status = sort_tags(&tags, &count);
    radix_item *items = (radix_item *)(void *)tags.data;
    for (size_t i = 0, next; i < count && !status; i = next) {
        uint64_t id = items[i].key >> 32;
        vel_collection *c = catalog_by_id(e, (uint32_t)id);
        for (next = i; next < count && items[next].key >> 32 == id; next++)
            items[next].key = (uint32_t)items[next].key;
        if (c && c->partitions)
            status = partitions_fault_in_tags(e, c, items + i, next - i, r->error);
    }
    buffer_free(&tags);
    return status;
}

uint64_t rebuild_presize(recovery *r) {
    uint64_t bytes = 0, limit, total = 0;
    for (uint32_t i = 0; i < r->e->log.count; i++) bytes += r->e->log.list[i]->tail;
    limit = bytes / (OP_SIZE_MIN + RECORD_HEADER_SIZE);
    for (uint32_t i = 0; i < r->m.collection_count; i++) {
        uint64_t documents = r->m.collections[i].documents;
        vel_collection *c = catalog_by_id(r->e, r->m.collections[i].id);
        if (documents > limit - total) documents = limit - total;
        total += documents;
        if (c) table_presize(&c->table, documents);
    }
    return total;
}

vel_status rebuild_names(recovery *r) {
    for (size_t i = r->define_count; i-- > 0;) {
        const uint8_t *p = r->defines.data + r->define_at[i];
        vel_collection *c = catalog_by_id(r->e, load_u32(p));
        if (!c) continue;
        vel_status status = names_read_from(c->names, DEFINE_LOGGED, p + 8, load_u32(p + 4));
        if (status == VEL_E_CORRUPT)
            return vel_fail(r->error, status, 0, r->e->directory->path, 0,
                            "collection '%s' has inconsistent field names", c->name);
        if (status) return status;
    }
    for (uint32_t i = 0; i < r->e->collection_count; i++) {
        vel_collection *c = r->e->collections[i];
        c->names_logged = names_extent(c->names);
        vel_status status = catalog_charge_names(r->e, c);
        if (status) return status;
    }
    return VEL_OK;
}

void rebuild_seeds(recovery *r) {
    vel_engine *e = r->e;
    memcpy(e->uuid, r->m.uuid, sizeof e->uuid);
    e->hash_seed = r->m.hash_seed;
    stamp_recover(e, r->m.last_stamp, r->m.clean);
    e->log.next_id = r->m.next_segment_id;
    if (r->m.next_address) e->log.next_address = r->m.next_address;
    r->durable_seq = r->m.durable_seq;
}

vel_status rebuild_catalog(recovery *r) {
    vel_engine *e = r->e;
    e->next_collection_id = r->m.next_collection_id;
    for (uint32_t i = 0; i < r->m.collection_count; i++) {
        const manifest_collection *m = &r->m.collections[i];
        vel_collection *c;
        vel_status status = catalog_add(e, m->id, m->level, m->name, m->name_size, &c);
        if (!status && m->names_size) status = names_read(c->names, m->names, m->names_size);
        if (!status) status = catalog_init_metadata(c, m->metadata, m->metadata_size);
        if (!status) catalog_adopt_types(e, c);
        if (status == VEL_E_CORRUPT)
            return vel_fail(r->error, status, 0, e->directory->path, 0,
                            "MANIFEST has corrupt field names for collection '%s'", c->name);
        if (status) return status;
    }
    return VEL_OK;
}

vel_status rebuild_nonresident(vel_engine *e, vel_error *error) {
    engine_requires_lock(e);
    recovery r = {.e = e, .error = error, .nonresident = true};
    vel_status status = seen_open(&r.seen, 0);
    for (uint32_t i = 0; i < e->collection_count; i++)
        partitions_set_rebuilding(e->collections[i], true);
    for (uint32_t i = e->log.count; i-- > 0 && !status;) status = rebuild_segment(&r, i);
    for (uint32_t i = 0; i < e->collection_count && !status; i++)
        partitions_set_resident(e->collections[i]);
    entries_free(&r.entries);
    seen_close(&r.seen);
    buffer_free(&r.data);
    return status;
}
