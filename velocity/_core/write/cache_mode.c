/* cache_mode.c: see cache_mode.h. */
#include "write/cache_mode.h"

#include "db/block.h"
#include "db/column_memory.h"
#include "keydir/prune.h"
#include "write/defragment.h"
#include "write/deterministic.h"

#define EVICT_BYTES_MIN ((uint64_t)4 << 10)  /* small documents are evicted in groups */

typedef struct {
    vel_engine *e;
    bool main;                /* see cache_victims */
    uint64_t target, bytes;   /* bytes of blocks: to evict, and selected so far */
    uint8_t ids[CACHE_BATCH * ID_SIZE_MAX];  /* copies: the records may be freed before the end */
} evictor;

/* vel_choose: fill the batch with deletes of victims, padded with no-op checks. */
static vel_status choose_victims(void *context, vel_write *writes, vel_error *error) {
    evictor *d = context;
    vel_engine *e = d->e;
    cache_victim victims[CACHE_BATCH];
    if (!d->bytes) defragment(e, d->target);
    uint32_t count = cache_victims(e, d->main, d->target - d->bytes, victims);
    uint8_t *id = d->ids;
    if (!count) return VEL_NOT_FOUND;
    for (uint32_t i = 0; i < CACHE_BATCH; i++) {
        vel_collection *c = victims[i < count ? i : 0].collection;
        write_begin(&writes[i], c, NULL, 0, NULL, 0, WRITE_UNCHANGED, REQUIRE_UNWRITTEN);
        writes[i].expected_stamp = (int64_t)c->change_count;
        if (i >= count) continue;
        const uint8_t *record = block_record(e, slab_at(&e->slab, victims[i].ref));
        uint16_t id_size = record_id_size(record);
        memcpy(id, record_id(record), id_size);
        write_begin(&writes[i], c, NULL, engine_hash(e, id, id_size), id, id_size, WRITE_DELETE,
                    REQUIRE_NONE);
        writes[i].flags = WRITE_AUTOMATIC;
        id += id_size;
        d->bytes += slab_block_size(&e->slab, victims[i].ref);
    }
    return VEL_OK;
}

/* Evict at least `bytes` of documents, or all of them. Returns VEL_NOT_FOUND if there was none,
 * otherwise as engine_apply. */
static vel_status evict_bytes(vel_engine *e, bool main, uint64_t bytes, int64_t now, int flags,
                              vel_error *error) {
    vel_write writes[CACHE_BATCH];
    evictor d;
    d.e = e;
    d.main = main;
    d.target = bytes < EVICT_BYTES_MIN ? EVICT_BYTES_MIN : bytes;
    d.bytes = 0;
    vel_status status = VEL_OK;
    while (!status && d.bytes < d.target) {
        vel_outcome outcome = {0};
        memset(writes, 0, sizeof writes);
        status = apply_batch(e, writes, CACHE_BATCH, choose_victims, &d, now,
                             (flags & APPLY_ATTACHED) | APPLY_EXCLUSIVE, &outcome, error);
    }
    return status == VEL_NOT_FOUND && d.bytes ? VEL_OK : status;
}

/* The number of bytes that may be in use. The slab allocates memory per size class and releases it
 * late, so the limit falls as the allocation nears the budget, down to three quarters of it. This
 * keeps memory within the budget as long as document sizes stay about the same. */
static uint64_t usage_limit(const vel_engine *e) {
    uint64_t budget = e->cache.budget, limit = budget - budget / 16;
    uint64_t allocated = atomic_get_relaxed(&e->slab.memory) + atomic_get_relaxed(&e->slab.charged);
    return allocated > limit ? limit - 3 * (allocated - limit) : limit;
}

vel_status apply_evicting(vel_engine *e, vel_write *writes, size_t count, vel_choose choose,
                          void *context, int64_t now, int flags, vel_outcome *outcome,
                          vel_error *error) {
    uint64_t needed = 0;
    for (size_t i = 0; i < count; i++) needed += writes[i].body_size + writes[i].id_size;
    if (needed > e->cache.budget / 2) return VEL_E_MEMORY_LIMIT;
    uint64_t used = slab_in_use(&e->slab);
    vel_status status =
        used + needed > usage_limit(e) ? evict_bytes(e, false, needed, now, flags, error) : VEL_OK;
    if (status && status != VEL_NOT_FOUND) return status;
    /* Other size classes may hold the memory, and a few old blocks of the main queue can keep much
     * of it allocated. So evict from the two queues alternately. */
    bool main = false;
    do {
        status = apply_batch(e, writes, count, choose, context, now, flags, outcome, error);
        main = !main;
    } while (status == VEL_E_MEMORY_LIMIT && !evict_bytes(e, main, needed, now, flags, error));
    return status;
}

bool reclaim_memory(vel_engine *e, bool *defragmented) {
    vel_error error;
    if (engine_enter(e)) return false;
    bool freed = column_cache_trim(e, INT64_MAX) ||
                 (engine_is_cache(e) && !evict_bytes(e, false, e->cache.budget / 16, 0, 0, &error));
    if (freed) engine_collect(e);
    else freed = defragment_once(e, defragmented);
    engine_leave(e);
    return freed;
}

vel_status changes_open_reclaiming(vel_changes *r, vel_engine *e, vel_collection *c,
                                   vel_collection *subject, uint64_t since, uint32_t position,
                                   uint64_t *floor, uint64_t *newest) {
    vel_status status;
    bool defragmented = false;
    do status = changes_open(r, e, c, subject, since, position, MODE_BLOCKING, floor, newest);
    while (status == VEL_E_MEMORY_LIMIT && reclaim_memory(e, &defragmented));
    return status;
}
