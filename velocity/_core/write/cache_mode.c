/* cache_mode.c: see cache_mode.h. */
#include "write/cache_mode.h"

#include "db/block.h"
#include "db/column_memory.h"
#include "keydir/prune.h"
#include "write/defragment.h"
#include "write/deterministic.h"

#define TOGETHER ((uint64_t)4 << 10)  /* bytes: small documents go by the group */

typedef struct {
    vel_engine *e;
    bool main;                /* see cache_victims */
    uint64_t wanted, bytes;   /* of blocks: to delete, and chosen */
    uint8_t ids[CACHE_BATCH * ID_SIZE_MAX];  /* copies: the records may be freed before the end */
} dropper;

/* Which documents go; operations that are left over do nothing. */
static vel_status choose_victims(void *context, vel_write *writes, vel_error *error) {
    dropper *d = context;
    vel_engine *e = d->e;
    cache_victim victims[CACHE_BATCH];
    if (!d->bytes) defragment(e, d->wanted);
    uint32_t count = cache_victims(e, d->main, d->wanted - d->bytes, victims);
    uint8_t *id = d->ids;
    if (!count) return VEL_NOT_FOUND;
    for (uint32_t i = 0; i < CACHE_BATCH; i++) {
        vel_collection *c = victims[i < count ? i : 0].collection;
        write_begin(&writes[i], c, 0, NULL, 0, WRITE_UNCHANGED, REQUIRE_NONE);
        writes[i].expected_stamp = (int64_t)c->change_count;
        if (i >= count) continue;
        const uint8_t *record = block_record(e, slab_at(&e->slab, victims[i].ref));
        uint16_t id_size = record_id_size(record);
        memcpy(id, record_id(record), id_size);
        write_begin(&writes[i], c, engine_hash(e, id, id_size), id, id_size, WRITE_DELETE,
                    REQUIRE_NONE);
        writes[i].flags = WRITE_AUTOMATIC;
        id += id_size;
        d->bytes += slab_block_size(&e->slab, victims[i].ref);
    }
    return VEL_OK;
}

/* Delete documents of at least so many bytes, or all. VEL_NOT_FOUND: there was none; as
 * engine_apply. */
static vel_status drop(vel_engine *e, bool main, uint64_t bytes, int64_t now, int flags,
                       vel_error *error) {
    vel_write writes[CACHE_BATCH];
    dropper d;
    d.e = e;
    d.main = main;
    d.wanted = bytes < TOGETHER ? TOGETHER : bytes;
    d.bytes = 0;
    vel_status status = VEL_OK;
    while (!status && d.bytes < d.wanted) {
        vel_outcome outcome = {0};
        writes[0].id = NULL;
        status = apply_batch(e, writes, CACHE_BATCH, choose_victims, &d, now,
                             flags & APPLY_NONBLOCK, &outcome, error);
    }
    return status == VEL_NOT_FOUND && d.bytes ? VEL_OK : status;
}

/* Bytes that may be in use. Memory is taken for each size of block on its own, and is given back
 * late: the more of the budget it has taken, the less may be in use, down to three quarters. So it
 * stays within the budget while the sizes of documents are about the same. */
static uint64_t headroom(const vel_engine *e) {
    uint64_t budget = e->cache.budget, aim = budget - budget / 16;
    uint64_t taken = atomic_get_relaxed(&e->slab.memory) + atomic_get_relaxed(&e->slab.charged);
    return taken > aim ? aim - 3 * (taken - aim) : aim;
}

vel_status apply_evicting(vel_engine *e, vel_write *writes, size_t count, vel_choose choose,
                          void *context, int64_t now, int flags, vel_outcome *outcome,
                          vel_error *error) {
    uint64_t more = 0;
    for (size_t i = 0; i < count; i++) more += writes[i].body_size + writes[i].id_size;
    if (more > e->cache.budget / 2) return VEL_E_MEMORY_LIMIT;
    uint64_t used = atomic_get_relaxed(&e->slab.used) + atomic_get_relaxed(&e->slab.charged);
    vel_status status = used + more > headroom(e) ? drop(e, false, more, now, flags, error)
                                                  : VEL_OK;
    if (status && status != VEL_NOT_FOUND) return status;
    /* Blocks of other sizes are in the way: a few old ones of the main queue may keep much. */
    bool main = false;
    do {
        status = apply_batch(e, writes, count, choose, context, now, flags, outcome, error);
        main = !main;
    } while (status == VEL_E_MEMORY_LIMIT && !drop(e, main, more, now, flags, error));
    return status;
}

bool reclaim_memory(vel_engine *e) {
    vel_error error;
    if (engine_enter(e)) return false;
    bool freed = column_cache_trim(e, INT64_MAX) ||
                 (engine_is_cache(e) && !drop(e, false, e->cache.budget / 16, 0, 0, &error));
    if (freed) engine_collect(e);
    engine_leave(e);
    return freed;
}

vel_status changes_open_reclaiming(vel_changes *r, vel_engine *e, vel_collection *c, uint64_t since,
                                   uint32_t position, uint64_t *floor, uint64_t *newest) {
    vel_status status;
    do status = changes_open(r, e, c, since, position, floor, newest);
    while (status == VEL_E_MEMORY_LIMIT && reclaim_memory(e));
    return status;
}
