/* read.c: the read path. Reads take no lock: pin, probe, copy, unpin. A cold record is read without
 * the GIL, under a separate epoch pin, and then offered to the cache. */
#include "keydir/read.h"

#include "base/pressure.h"
#include "db/block.h"
#include "db/engine.h"
#include "db/publication.h"
#include "db/wake.h"
#include "keydir/evict.h"
#include "keydir/partition.h"
#include "keydir/read_batch.h"
#include "keydir/tag_filter.h"

/* A batch this large usually inserts new documents. One group in PRELOAD_SAMPLE is checked. */
#define PRELOAD_SAMPLE_MIN 1000u
#define PRELOAD_SAMPLE 16u
#define GROUP_SIZE 16  /* keys in flight in a batch read; more bring no measurable gain */

bool engine_is_expired(const vel_engine *e, int64_t expiry) {
    return vel_unlikely(expiry) && expiry <= engine_now(e);
}

void engine_mark_visited(const vel_engine *e, const uint8_t *block) {
    if (engine_evicts(e) && !(block_header(block) & BLOCK_VISITED))
        __atomic_fetch_or((uint64_t *)(void *)(uintptr_t)block, BLOCK_VISITED, __ATOMIC_RELAXED);
}

/* --- one record ------------------------------------------------------------------------------- */

VEL_INLINE void prefetch_home(const vel_engine *e, const vel_collection *c, uint64_t hash) {
    table_prefetch(&c->table, hash);
    if (engine_evicts(e)) cache_prefetch(&e->cache, hash);
}

VEL_INLINE void prefetch_block(const vel_engine *e, const vel_collection *c, uint64_t hash) {
    table_probe probe;
    uint32_t position;
    table_probe_begin(&c->table, hash, &probe);
    vel_ref ref = table_probe_next(&probe, &position);
    if (ref) {
        __builtin_prefetch(slab_at(&e->slab, ref));
        __builtin_prefetch(slab_at(&e->slab, ref) + 64);
    } else {
        table_prefetch_counts(&c->table, hash);
    }
}

VEL_INLINE void prefetch(const vel_engine *e, const vel_collection *c, uint64_t hash,
                         void (*fetch)(const vel_engine *, const vel_collection *, uint64_t)) {
    epoch_slot *slot = epoch_slot_attached();
    epoch_pin(slot);
    if (vel_likely(!atomic_get_acquire(&e->closed) && !atomic_get_acquire(&c->dropped)))
        fetch(e, c, hash);
    epoch_unpin(slot);
}

void engine_prefetch_slot(const vel_engine *e, const vel_collection *c, uint64_t hash) {
    prefetch(e, c, hash, prefetch_home);
}

void engine_prefetch_record(const vel_engine *e, const vel_collection *c, uint64_t hash) {
    prefetch(e, c, hash, prefetch_block);
}

#define PROBES_MAX 8

/* find_resident for the batch that is being published. Returns VEL_END if the table decides. */
static VEL_ONE_COPY vel_status find_in_overlay(vel_engine *e, vel_collection *c, uint64_t hash,
                                               const uint8_t *id, size_t id_size, vel_ref *out) {
    vel_status status = overlay_find(e, c, hash, id, id_size, out);
    if (status) return status;
    if (*out & BLOCK_COLD || block_is_cold(e, slab_at(&e->slab, *out))) return VEL_BUSY;
    const uint8_t *record = block_record(e, slab_at(&e->slab, *out));
    return engine_is_expired(e, record_expiry(record)) ? VEL_NOT_FOUND : VEL_OK;
}

/* Find the block of an id among the records in memory. Returns VEL_BUSY if the disk must be read,
 * or if partitions were loaded or evicted during every probe. Requires: pinned. */
VEL_INLINE vel_status find_resident(vel_engine *e, vel_collection *c, uint64_t hash,
                                    const uint8_t *id, size_t id_size, int64_t at, vel_ref *out) {
    if (overlay_may_have(e, c) && at == READ_PRESENT) {
        vel_ref found = 0;
        vel_status status = find_in_overlay(e, c, hash, id, id_size, &found);
        *out = found;
        if (status != VEL_END) return status;
    }
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    uint64_t seen_seq = 0;
    for (int probes = 0; probes < PROBES_MAX; probes++) {
        table_probe_begin(&c->table, hash, &probe);
        while ((ref = table_probe_next(&probe, &position))) {
            const uint8_t *block = slab_at(&e->slab, ref);
            if (vel_unlikely(block_is_cold(e, block))) return VEL_BUSY;
            const uint8_t *record = block_record(e, block);
            if (vel_likely(record_has_id(record, id, id_size))) {
                if (engine_is_expired_at(e, record_expiry(record), at)) return VEL_NOT_FOUND;
                *out = ref;
                return VEL_OK;
            }
        }
        if (vel_likely(!atomic_get_acquire(&c->partitions))) return VEL_NOT_FOUND;
        if (partition_is_nonresident(c, hash)) return VEL_BUSY;
        uint64_t now = partitions_seq(c);
        if (now == seen_seq) return VEL_NOT_FOUND;
        seen_seq = now;  /* it may have been faulted in or evicted concurrently */
    }
    return VEL_BUSY;
}

vel_status engine_readable(const vel_engine *e, const vel_collection *c) {
    vel_status status = engine_usable(e);
    if (vel_unlikely(status)) return status;
    if (engine_is_superseded(e)) return VEL_E_LOCKED;
    return vel_unlikely(atomic_get_acquire(&c->dropped)) ? VEL_NOT_FOUND : VEL_OK;
}

/* In cache mode, a read of an absent id counts as a miss. */
VEL_INLINE void count_read(vel_engine *e, vel_status status) {
    if (!engine_evicts(e)) return;
    if (!status) counter_add(&e->cache_hits, 1);
    else if (status == VEL_NOT_FOUND && engine_is_cache(e)) counter_add(&e->cache_misses, 1);
}

vel_status engine_read(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                       size_t id_size, uint8_t *buffer, size_t capacity, size_t *size) {
    vel_ref ref;
    epoch_slot *slot = epoch_slot_attached();
    epoch_pin(slot);
    vel_status status = engine_readable(e, c);
    if (vel_likely(!status)) status = find_resident(e, c, hash, id, id_size, READ_PRESENT, &ref);
    if (vel_likely(!status)) {
        const uint8_t *block = slab_at(&e->slab, ref), *record = block_record(e, block);
        *size = record_size(record);
        if (vel_likely(*size <= capacity)) {
            memcpy(buffer, record, *size);
            engine_mark_visited(e, block);
        } else {
            status = VEL_E_TOO_LARGE;
        }
    }
    epoch_unpin(slot);
    count_read(e, status);
    return status;
}

vel_status engine_read_held(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                            size_t id_size, const uint8_t **record, slab_mapping **held) {
    vel_ref ref;
    epoch_slot *slot = epoch_slot_attached();
    epoch_pin(slot);
    vel_status status = engine_readable(e, c);
    if (!status) status = find_resident(e, c, hash, id, id_size, READ_PRESENT, &ref);
    if (!status) {
        const uint8_t *block = slab_at(&e->slab, ref);
        *record = block_record(e, block);
        if (e->record_offset + (uint64_t)record_size(*record) > SLAB_BLOCK_SIZE_MAX) {
            *held = slab_hold(&e->slab, ref);
            engine_mark_visited(e, block);
        } else {
            status = VEL_BUSY;
        }
    }
    epoch_unpin(slot);
    count_read(e, status);
    return status;
}

vel_status engine_has(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                      size_t id_size) {
    vel_ref ref;
    epoch_slot *slot = epoch_slot_attached();
    epoch_pin(slot);
    vel_status status = engine_readable(e, c);
    if (!status) status = find_resident(e, c, hash, id, id_size, READ_PRESENT, &ref);
    epoch_unpin(slot);
    return status;
}

vel_status engine_find_resident(vel_engine *e, const vel_write *w, const uint8_t **block) {
    vel_ref ref;
    vel_status status =
        find_resident(e, w->collection, w->hash, w->id, w->id_size, READ_PRESENT, &ref);
    if (!status) *block = slab_at(&e->slab, ref);
    return status;
}

vel_status engine_put_in_memory(vel_engine *e, vel_collection *c, uint64_t hash, uint64_t header,
                                const uint8_t *record) {
    engine_requires_lock(e);
    uint64_t size = e->record_offset + (uint64_t)record_size(record);
    table_probe probe;
    uint32_t position;
    vel_ref ref = 0, hot;
    if (c->dropped) return VEL_OK;
    table_probe_begin(&c->table, hash, &probe);
    while ((ref = table_probe_next(&probe, &position)))
        if (block_header(slab_at(&e->slab, ref)) == header) break;
    if (!ref) return VEL_OK;
    if (e->options.bounded) cache_evict(e, size);
    vel_status status = slab_alloc(&e->slab, size, &hot);
    if (status) return status;
    uint8_t *block = slab_at(&e->slab, hot);
    store_u64(block, header & ~BLOCK_COLD);
    memcpy(block + e->record_offset, record, record_size(record));
    if (e->options.bounded) cache_insert(e, c, hot, hash);
    table_replace(&c->table, hash, ref, hot);
    epoch_retire(&e->limbo, &e->slab, ref);
    return VEL_OK;
}

void engine_admit(vel_engine *e, vel_collection *c, uint64_t hash, uint64_t header,
                  const uint8_t *record) {
    uint64_t size = e->record_offset + (uint64_t)record_size(record);
    if (engine_evicts(e) && size > cache_budget(&e->cache) / ADMITTED_SHARE) return;
    if (!commit_lock_try(&e->commit_lock)) return;
    if (!engine_usable(e)) (void)engine_put_in_memory(e, c, hash, header, record);
    evict_if_needed(e);
    background_unlock_filled(e);
}

/* A search for an id among the documents with its tag. */
typedef struct {
    vel_engine *e;
    const vel_key *key;
    vel_buffer *out;
    vel_error *error;
    int64_t time;             /* the `at` of read_options */
    size_t at;                /* offset of its record in `out` */
    uint64_t cold;            /* its block's header if it was read from disk, otherwise 0 */
} search;

/* A block_visit callback. Returns VEL_END on a match. */
static vel_status copy_if_match(void *context, const uint8_t *block) {
    search *s = context;
    size_t base = s->at = s->out->size;
    s->cold = block_is_cold(s->e, block) ? block_header(block) : 0;
    vel_status status = s->cold ? engine_read_address(s->e, s->cold, s->out, &s->at, s->error)
                                : record_append(s->out, block_record(s->e, block));
    if (status) return status;
    const uint8_t *record = s->out->data + s->at;
    if (!record_has_id(record, s->key->id, s->key->id_size) ||
        engine_is_expired_at(s->e, record_expiry(record), s->time)) {
        s->out->size = base;
        return VEL_OK;
    }
    if (!s->cold) engine_mark_visited(s->e, block);
    return VEL_END;
}

/* Like partitions_visit, for the batch that is being published. Returns VEL_MISMATCH if the table
 * decides. */
static vel_status visit_overlay(search *s, vel_collection *c) {
    vel_engine *e = s->e;
    uint64_t found;
    epoch_slot *pin = epoch_pin_take();
    vel_status status = VEL_END;
    if (!engine_readable(e, c))
        status = overlay_find(e, c, s->key->hash, s->key->id, s->key->id_size, &found);
    if (!status)
        status = copy_if_match(s, found & BLOCK_COLD ? (void *)&found : slab_at(&e->slab, found));
    else if (status != VEL_BUSY)
        status = status == VEL_END ? VEL_MISMATCH : VEL_OK;
    epoch_pin_give(pin);
    if (status != VEL_BUSY) return status;
    commit_lock_take(&e->commit_lock);
    commit_lock_release(&e->commit_lock);
    return VEL_MISMATCH;
}

/* Append the record of a key to *out, from memory or disk, and set key->at. Requires: not
 * pinned. */
static vel_status read_anywhere(vel_engine *e, vel_collection *c, vel_key *key, int64_t at,
                                bool admits, vel_buffer *out, vel_error *error) {
    search s = {e, key, out, error, at, 0, 0};
    vel_status status = VEL_MISMATCH;
    if (overlay_may_have(e, c) && at == READ_PRESENT) status = visit_overlay(&s, c);
    if (status == VEL_MISMATCH)
        status = partitions_visit(e, c, key->hash, VISIT_CACHING, copy_if_match, &s, error);
    if (status != VEL_END) return status;
    key->at = s.at + 1;
    if (s.cold && admits) engine_admit(e, c, key->hash, s.cold, out->data + s.at);
    if (engine_evicts(e)) counter_add(s.cold ? &e->cache_misses : &e->cache_hits, 1);
    return VEL_OK;
}

vel_status engine_read_cold(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                            size_t id_size, vel_buffer *out, vel_error *error) {
    vel_key key = {id, (uint32_t)id_size, hash, 0};
    out->size = 0;
    vel_status status = read_anywhere(e, c, &key, READ_PRESENT, true, out, error);
    if (status || !key.at) return status ? status : VEL_NOT_FOUND;
    size_t at = key.at - 1;
    out->size = record_size(out->data + at);
    memmove(out->data, out->data + at, out->size);
    return VEL_OK;
}

/* --- many records ----------------------------------------------------------------------------- */

static vel_status copy_resident(vel_engine *e, vel_key *key, const uint8_t *block,
                                vel_buffer *arena) {
    size_t at = arena->size;
    vel_status status = record_append(arena, block_record(e, block));
    if (status) return status;
    key->at = at + 1;
    engine_mark_visited(e, block);
    return VEL_OK;
}

/* Keys whose records may be on disk. */
typedef struct {
    size_t count;
    vel_key *keys[READ_BATCH_KEYS];
} cold_keys;

/* Read one group of keys from memory, and add the others to *cold. Without `cold`, returns VEL_BUSY
 * at the first of those. Requires: pinned. */
static vel_status read_group(vel_engine *e, vel_collection *c, vel_key *keys, size_t count,
                             read_options options, vel_buffer *arena, read_counts *counts,
                             cold_keys *cold) {
    for (size_t i = 0; i < count; i++) {
        keys[i].hash = engine_hash(e, keys[i].id, keys[i].id_size);
        table_prefetch(&c->table, keys[i].hash);
    }
    for (size_t i = 0; i < count; i++) prefetch_block(e, c, keys[i].hash);
    uint64_t hits = 0, misses = 0;
    vel_status status = VEL_OK;
    for (size_t i = 0; i < count && !status; i++) {
        vel_ref ref;
        vel_key *key = &keys[i];
        key->at = arena->size < options.bytes ? 0 : KEY_UNREAD;
        if (vel_unlikely(key->at)) continue;
        status = find_resident(e, c, key->hash, key->id, key->id_size, options.at, &ref);
        if (!status) {
            status = copy_resident(e, key, slab_at(&e->slab, ref), arena);
            hits++;
        } else if (status == VEL_NOT_FOUND) {
            misses += engine_is_cache(e);
            status = VEL_OK;
        } else if (cold) {
            cold->keys[cold->count++] = key;
            status = VEL_OK;
        }
    }
    counts->hits += hits;
    counts->misses += misses;
    return status;
}

/* Whether a scan can cache records without displacing others. */
static bool scan_admits(vel_engine *e) {
    if (!engine_evicts(e)) return true;
    if (!commit_lock_try(&e->commit_lock)) return false;
    bool admits = cache_has_space(e, e->cache.budget / ADMITTED_SHARE);
    commit_lock_release(&e->commit_lock);
    return admits;
}

/* Read the keys, and empty *cold. Requires: not pinned. */
static vel_status read_cold_keys(vel_engine *e, vel_collection *c, cold_keys *cold,
                                 read_options options, vel_buffer *arena, vel_error *error) {
    bool all = options.admission == ADMIT_ALL;
    if (!all && scan_admits(e)) options.admission = ADMIT_ALL;
    vel_status status = VEL_OK;
    if (options.at != READ_PRESENT || !overlay_may_have(e, c))
        status = read_batch(e, c, cold->keys, &cold->count, options, arena, error);
    for (size_t i = 0, base = arena->size; i < cold->count && !status; i++) {
        vel_key *key = cold->keys[i];
        if (arena->size - base >= options.bytes) key->at = KEY_UNREAD;
        else status = read_anywhere(e, c, key, options.at, all || scan_admits(e), arena, error);
    }
    cold->count = 0;
    return status;
}

vel_status engine_read_many(vel_engine *e, vel_collection *c, vel_key *keys, size_t count,
                            read_options options, vel_buffer *arena, read_counts *counts,
                            vel_error *error) {
    bool attached = options.mode == MODE_ATTACHED;
    vel_status status = VEL_OK;
    cold_keys cold;
    cold.count = 0;
    for (size_t i = 0, n; i < count && !status; i += n) {
        n = count - i < GROUP_SIZE ? count - i : GROUP_SIZE;
        epoch_slot *slot = attached ? epoch_slot_attached() : epoch_pin_take();
        if (attached) epoch_pin(slot);
        status = engine_readable(e, c);
        if (!status)
            status = read_group(e, c, keys + i, n, options, arena, counts,
                                options.mode == MODE_BLOCKING ? &cold : NULL);
        if (attached) epoch_unpin(slot);
        else epoch_pin_give(slot);
        if (!status && cold.count && (i + n == count || cold.count + GROUP_SIZE > READ_BATCH_KEYS))
            status = read_cold_keys(e, c, &cold, options, arena, error);
    }
    return status;
}

/* --- preloading for writes -------------------------------------------------------------------- */

/* Whether finding an id may require a disk read. Requires: pinned. */
static bool may_be_cold(const vel_engine *e, const vel_collection *c, uint64_t hash) {
    table_probe probe;
    uint32_t position;
    vel_ref ref;
    table_probe_begin(&c->table, hash, &probe);
    while ((ref = table_probe_next(&probe, &position)))
        if (block_is_cold(e, slab_at(&e->slab, ref))) return true;
    return partition_is_nonresident(c, hash) && !table_has_tag(&c->table, hash);
}

/* Remove the writes whose ids the tag filter proves to be new. Returns the number that remain. */
static size_t without_new(vel_engine *e, const vel_write **writes, size_t count) {
    size_t left = 0;
    commit_lock_interleave(&e->commit_lock);
    for (size_t i = 0; i < count; i++)
        tag_filter_prefetch(writes[i]->collection->filter, table_tag(writes[i]->hash));
    for (size_t i = 0; i < count; i++)
        if (!tag_filter_excludes(writes[i]->collection->filter, table_tag(writes[i]->hash)))
            writes[left++] = writes[i];
    commit_lock_release(&e->commit_lock);
    return left;
}

/* engine_preload for at most GROUP_SIZE writes. Returns whether it was worthwhile: a document was
 * cold, or the tag filter passed many ids, as it does while it is being built. */
static bool preload_group(vel_engine *e, const vel_write *writes, size_t count,
                          vel_buffer *unused) {
    const vel_write *group[GROUP_SIZE];
    size_t n = 0, cold = 0;
    bool found = false;
    epoch_slot *slot = epoch_pin_take();
    for (const vel_write *w = writes; w < writes + count && w < writes + GROUP_SIZE; w++) {
        if (w->kind == WRITE_UNCHANGED || engine_readable(e, w->collection)) continue;
        group[n++] = w;
        prefetch_home(e, w->collection, w->hash);
    }
    for (size_t j = 0; j < n; j++) prefetch_block(e, group[j]->collection, group[j]->hash);
    for (size_t j = 0; j < n; j++)
        if (may_be_cold(e, group[j]->collection, group[j]->hash)) group[cold++] = group[j];
    epoch_pin_give(slot);
    if (cold > 1) cold = without_new(e, group, cold);
    /* Errors are ignored: the batch repeats a failed read and reports the error. */
    for (size_t j = 0; j < cold; j++)
        found |= !engine_read_cold(e, group[j]->collection, group[j]->hash, group[j]->id,
                                   group[j]->id_size, unused, NULL);
    return found || cold > GROUP_SIZE / 4;
}

void engine_preload(vel_engine *e, const vel_write *writes, size_t count) {
    uint64_t stack[READ_STACK_WORDS];
    vel_buffer unused;
    buffer_borrow(&unused, (uint8_t *)stack, sizeof stack);
    bool all = count < PRELOAD_SAMPLE_MIN;
    for (size_t i = 0; i < count && !all; i += PRELOAD_SAMPLE * GROUP_SIZE)
        all = preload_group(e, writes + i, count - i, &unused);
    vel_growth growth = {0};
    for (size_t i = 0; i < count && all; i += GROUP_SIZE) {
        if (i && pressure_is_on() && !pressure_admits_growth(&growth)) break;
        preload_group(e, writes + i, count - i, &unused);
    }
    buffer_free(&unused);
}
