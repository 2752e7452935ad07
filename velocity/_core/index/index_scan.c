/* index_scan.c: scans an index in slices, counts entries, and reads the documents that entries
 * refer to. See index.h. */
#include "db/work.h"
#include "index/index.h"
#include "keydir/partition.h"
#include "keydir/read.h"
#include "keydir/read_batch.h"
#include "snapshot/view_read.h"

#define PREFETCH_GROUP 16  /* documents in flight, as in keydir/read.c */
#define PREFETCH_BYTES 512u  /* per document; the hardware prefetcher loads the rest */

static vel_status add_key(vel_buffer *keys, const btree_cursor *at) {
    uint32_t size = at->size - INDEX_HASH_SIZE;
    vel_status status = buffer_reserve(keys, sizeof size + size);
    if (status) return status;
    store_u32(keys->data + keys->size, size);
    memcpy(keys->data + keys->size + sizeof size, at->key, size);
    keys->size += sizeof size + size;
    return VEL_OK;
}

void index_cursor_seek(const index_cursor *c, btree_cursor *at) {
    const vel_btree *t = &c->index->tree;
    if (c->begun) btree_seek(t, at, c->last, c->last_size, c->reverse);
    else if (c->reverse) btree_seek(t, at, c->to, c->to ? c->to_size : 0, true);
    else btree_seek(t, at, c->from, c->from_size, false);
}

VEL_INLINE bool in_bounds(const index_cursor *c, const btree_cursor *at) {
    if (c->reverse) return bytes_order(at->key, at->size, c->from, c->from_size) >= 0;
    return !c->to || bytes_order(at->key, at->size, c->to, c->to_size) < 0;
}

vel_status index_scan(index_cursor *c, uint64_t *hashes, size_t capacity, size_t *count,
                      vel_buffer *keys) {
    vel_index *ix = c->index;
    btree_cursor at;
    vel_status status = VEL_OK;
    size_t n = 0;
    if (capacity > INDEX_SLICE) capacity = INDEX_SLICE;
    *count = 0;
    if (c->done) return VEL_OK;
    latch_enter(&ix->latch);
    index_state state = index_state_of(ix);
    if (vel_unlikely(state == INDEX_DROPPED || state == INDEX_BUILDING)) {
        latch_leave(&ix->latch);
        return state == INDEX_DROPPED ? VEL_NOT_FOUND : VEL_BUSY;  /* being rebuilt */
    }
    index_cursor_seek(c, &at);
    at.size = 0;
    while (n < capacity && btree_next(&at) && in_bounds(c, &at)) {
        /* A forward scan resumes at the last entry returned, if that still exists; skip it. */
        if (!n && c->begun && !c->reverse &&
            bytes_order(at.key, at.size, c->last, c->last_size) == 0)
            continue;
        if (keys && (status = add_key(keys, &at))) break;
        hashes[n++] = __builtin_bswap64(load_u64(at.key + at.size - INDEX_HASH_SIZE));
        c->last_size = at.size;
        if (n == capacity) memcpy(c->last, at.key, at.size);
    }
    latch_leave(&ix->latch);
    work_examine(n);
    if (vel_unlikely(at.unloaded) && !n) return VEL_BUSY;
    if (vel_unlikely(at.unloaded)) memcpy(c->last, at.bytes, c->last_size);
    c->begun = true;
    c->done = n < capacity && !at.unloaded;
    *count = n;
    return status;
}

vel_status index_count_range(vel_index *ix, const uint8_t *from, uint32_t from_size,
                             const uint8_t *to, uint32_t to_size, uint64_t *count) {
    *count = 0;
    latch_enter(&ix->latch);
    index_state state = index_state_of(ix);
    bool dropped = state == INDEX_DROPPED;
    if (!dropped) *count = btree_count_range(&ix->tree, from, from_size, to, to_size);
    bool estimated = state == INDEX_BUILDING ||
                     (vel_unlikely(ix->tree.unloaded_count) && *count &&
                      btree_bound_unloaded(&ix->tree, from, from_size, to, to_size));
    latch_leave(&ix->latch);
    return dropped ? VEL_NOT_FOUND : estimated ? VEL_BUSY : VEL_OK;
}

uint64_t index_entries(vel_index *ix) {
    uint64_t seen = collection_batch_seq(ix->collection);
    latch_enter(&ix->latch);
    uint64_t count = ix->tree.count;
    latch_leave(&ix->latch);
    return index_changed_since(ix, seen) ? atomic_get_relaxed(&ix->entries_before) : count;
}

/* --- documents -------------------------------------------------------------------------------- */

typedef struct {
    vel_engine *e;
    vel_collection *c;
    int64_t time;             /* the `at` of read_options */
    bool in_memory;           /* a cold document causes VEL_BUSY */
    vel_buffer *arena;
    vel_error *error;
    uint64_t hits, misses;
    index_read *read;         /* the current request */
    uint64_t cold;            /* its block header if it was read from disk, else 0 */
} hash_reader;

/* A block_visit: read or copy the record to the arena, if it has the requested hash. */
static inline vel_status read_block(void *context, const uint8_t *block) {
    hash_reader *r = context;
    index_read *read = r->read;
    vel_engine *e = r->e;
    __builtin_prefetch(block + 64);
    size_t base = r->arena->size, at = base;
    const uint8_t *record = block_record(e, block);
    bool is_cold = block_is_cold(e, block);
    vel_status status = VEL_OK;
    if (is_cold) {
        if (r->in_memory) return VEL_BUSY;
        uint64_t header = block_header(block);
        status = engine_read_address(e, header, r->arena, &at, r->error);
        if (status) return status;
        record = r->arena->data + at;
    }
    uint32_t size = record_size(record);
    if (engine_hash(e, record_id(record), record_id_size(record)) != read->hash ||
        engine_is_expired_at(e, record_expiry(record), r->time)) {
        r->arena->size = base;
        return VEL_OK;
    }
    if (is_cold) {
        memmove(r->arena->data + base, record, size);
        r->cold = block_header(block);
        r->misses++;
    } else {
        if ((status = buffer_reserve(r->arena, vel_align8(size)))) return status;
        memcpy(r->arena->data + base, record, size);
        engine_mark_visited(e, block);
        r->hits++;
    }
    if (!read->count++) read->at = base;
    r->arena->size = base + vel_align8(size);
    return VEL_OK;
}

void engine_prefetch_hashes(const vel_engine *e, const vel_collection *c, const uint64_t *hashes,
                            size_t count) {
    engine_requires_lock(e);
    table_probe probe;
    uint32_t position;
    for (size_t i = 1; i < count; i++) table_prefetch(&c->table, hashes[i]);
    table_probe_begin(&c->table, hashes[0], &probe);
    vel_ref ref = table_probe_next(&probe, &position);
    if (!ref) return;
    const uint8_t *block = slab_at(&e->slab, ref);
    for (size_t at = 0; at < PREFETCH_BYTES; at += 64) __builtin_prefetch(block + at);
}

/* Prefetch a group of documents, so that their cache misses overlap. */
static void prefetch_group(const hash_reader *r, const index_read *reads, size_t count) {
    const vel_table *t = &r->c->table;
    for (size_t i = 0; i < count; i++) table_prefetch(t, reads[i].hash);
    for (size_t i = 0; i < count; i++) {
        table_probe probe;
        uint32_t position;
        table_probe_begin(t, reads[i].hash, &probe);
        vel_ref ref = table_probe_next(&probe, &position);
        if (ref) __builtin_prefetch(slab_at(&r->e->slab, ref));
        if (ref) __builtin_prefetch(slab_at(&r->e->slab, ref) + 64);
    }
}

/* Returns VEL_BUSY, with nothing read, if a document may be on disk. Requires: pinned. */
static vel_status read_resident(hash_reader *r, index_read *read) {
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    vel_status status = VEL_OK;
    uint64_t seen_seq = partitions_seq(r->c);
    size_t base = r->arena->size;
    bool any = false;
    r->read = read;
    read->at = read->count = 0;
    table_probe_begin(&r->c->table, read->hash, &probe);
    for (; !status && (ref = table_probe_next(&probe, &position)); any = true)
        status = read_block(r, slab_at(&r->e->slab, ref));
    if (!status && vel_unlikely(!partitions_probe_complete(r->c, read->hash, seen_seq, any)))
        status = VEL_BUSY;
    if (vel_likely(status != VEL_BUSY)) return status;
    r->arena->size = base;
    r->hits -= read->count;
    read->at = read->count = 0;
    return VEL_BUSY;
}

/* Read the current request, from disk if necessary. Requires: not pinned. */
static vel_status read_anywhere(hash_reader *r, bool locked) {
    const index_read *read = r->read;
    r->cold = 0;
    r->in_memory = false;
    visit_mode mode = locked ? VISIT_LOCKED : VISIT_CACHING;
    vel_status status = partitions_visit(r->e, r->c, read->hash, mode, read_block, r, r->error);
    r->in_memory = true;
    if (!status && !locked && r->cold && read->count == 1)
        engine_admit(r->e, r->c, read->hash, r->cold, r->arena->data + read->at);
    return status;
}

/* Read the requests [*at, end), of which the first is cold, and advance *at. Large records are read
 * only until the arena has `bytes`. Requires: not pinned, and without commit_lock. */
static vel_status read_cold_group(hash_reader *r, index_read *reads, size_t *at, size_t end,
                                  size_t bytes) {
    vel_key keys[PREFETCH_GROUP], *single[PREFETCH_GROUP];
    size_t count = end - *at, singles = count;
    for (size_t i = 0; i < count; i++) {
        keys[i] = (vel_key){.hash = reads[*at + i].hash};
        single[i] = &keys[i];
    }
    read_options options = {MODE_BLOCKING, ADMIT_ALL, r->time, SIZE_MAX};
    vel_status status = read_batch(r->e, r->c, single, &singles, options, r->arena, r->error);
    for (size_t i = 0, next = 0; !status && i < count; i++, ++*at) {
        index_read *read = r->read = &reads[*at];
        read->count = keys[i].at != 0;
        read->at = keys[i].at - read->count;
        if (next == singles || single[next] != &keys[i]) continue;
        if (i && r->arena->size >= bytes) break;
        next++;
        status = read_anywhere(r, false);
    }
    return status;
}

/* Replace the live documents with those of a view, until that has added `bytes` to the arena. */
static vel_status correct_reads(hash_reader *r, vel_view *view, index_read *reads, size_t *count,
                                size_t bytes, call_mode mode) {
    vel_status status = view_enter(view, r->error);
    if (status) return status == VEL_END ? VEL_OK : status;
    size_t i = 0;
    for (size_t base = r->arena->size; i < *count && !status && r->arena->size - base < bytes; i++)
        status = view_correct_hash(view, reads[i].hash, mode, r->arena, &reads[i].at,
                                   &reads[i].count, r->error);
    view_leave(view);
    *count = i;
    return status;
}

/* engine_read_hashes_within, for the documents that have not expired at `time`. */
static VEL_ONE_COPY vel_status read_hashes(vel_engine *e, vel_collection *c, struct vel_view *view,
                                           int64_t time, index_read *reads, size_t *count,
                                           size_t bytes, call_mode mode, bool locked,
                                           vel_buffer *arena, vel_error *error) {
    bool attached = mode == MODE_ATTACHED;
    hash_reader r = {.e = e, .c = c, .time = time, .in_memory = true, .arena = arena,
                     .error = error};
    vel_status status = VEL_OK;
    size_t i = 0;
    while (i < *count && !status && arena->size < bytes) {
        size_t end = *count - i < PREFETCH_GROUP ? *count : i + PREFETCH_GROUP;
        epoch_slot *slot = attached ? epoch_slot_attached() : epoch_pin_take();
        if (attached) epoch_pin(slot);
        status = engine_readable(e, c);
        if (!status && end - i > 1) prefetch_group(&r, reads + i, end - i);
        while (!status && i < end && arena->size < bytes) status = read_resident(&r, &reads[i++]);
        if (attached) epoch_unpin(slot);
        else epoch_pin_give(slot);
        if (status != VEL_BUSY || mode != MODE_BLOCKING) continue;
        if (locked || i == end) {
            status = read_anywhere(&r, locked);
        } else {
            i--;
            status = read_cold_group(&r, reads, &i, end, bytes);
        }
    }
    if (engine_evicts_to_log(e)) {
        counter_add(&e->cache_hits, r.hits);
        counter_add(&e->cache_misses, r.misses);
    }
    *count = i;
    return view && !status ? correct_reads(&r, view, reads, count, bytes, mode) : status;
}

vel_status engine_read_hashes_within(vel_engine *e, vel_collection *c, struct vel_view *view,
                                     index_read *reads, size_t *count, size_t bytes, call_mode mode,
                                     bool locked, vel_buffer *arena, vel_error *error) {
    return read_hashes(e, c, view, view_time(view), reads, count, bytes, mode, locked, arena,
                       error);
}

vel_status engine_read_hash_at(vel_engine *e, vel_collection *c, index_read *read, int64_t time,
                               call_mode mode, vel_buffer *arena, vel_error *error) {
    size_t count = 1;
    return read_hashes(e, c, NULL, time, read, &count, SIZE_MAX, mode, true, arena, error);
}

vel_status engine_read_hashes(vel_engine *e, vel_collection *c, index_read *reads, size_t count,
                              call_mode mode, bool locked, vel_buffer *arena, vel_error *error) {
    return engine_read_hashes_within(e, c, NULL, reads, &count, SIZE_MAX, mode, locked, arena,
                                     error);
}
