/* publication.c: see publication.h. */
#include "db/publication.h"

void publication_begin_all(vel_engine *e) {
    static const vel_overlay unknown = {0};
    for (uint32_t i = 0; i < e->alive_count; i++) batch_seq_begin(e, e->alive[i]);
    publication_begin(e, &unknown);
}

static bool are_unaffected(vel_collection *const *collections, size_t count) {
    size_t unaffected = 0;
    while (unaffected < count && collection_batch_seq(collections[unaffected]) % 2 == 0)
        unaffected++;
    return count && unaffected == count;
}

bool publication_try_enter(vel_engine *e, vel_collection *const *collections, size_t count) {
    bool is_free = latch_join(&e->publication);
    if (commit_lock_try_settle(&e->commit_lock) && (is_free || are_unaffected(collections, count)))
        return true;
    publication_leave(e);
    return false;
}

static vel_status search(const vel_overlay *overlay, const vel_write *sought, uint64_t *found) {
    if (!overlay->index) return VEL_BUSY;
    uint32_t last = batch_index_find(overlay->index, overlay->count, sought).last;
    *found = last ? overlay->outcome(overlay->context, last - 1) : OVERLAY_UNWRITTEN;
    return *found == OVERLAY_UNWRITTEN ? VEL_END : *found ? VEL_OK : VEL_NOT_FOUND;
}

vel_status overlay_find(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                        size_t id_size, uint64_t *found) {
    vel_write sought;
    write_begin(&sought, c, NULL, hash, id, id_size, WRITE_CHECK, REQUIRE_NONE);
    uint32_t lane = atomic_get_relaxed(&c->lane);
    __atomic_fetch_add(&e->overlay_readers[lane], 1, __ATOMIC_SEQ_CST);
    const vel_overlay *overlay = atomic_get_seq(&e->overlays[lane]);
    vel_status status = overlay ? search(overlay, &sought, found) : VEL_END;
    __atomic_fetch_sub(&e->overlay_readers[lane], 1, __ATOMIC_RELEASE);
    return status;
}
