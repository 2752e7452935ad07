/* soft_limit.c: see soft_limit.h. */
#include "write/soft_limit.h"

#include "write/defragment.h"
#include "write/headroom.h"
#include "write/undo.h"

/* Free blocks and cached columns do not count, because a write can use their memory. */
static bool fits(const vel_engine *e, uint64_t size, bool headroom) {
    uint64_t limit = e->slab.budget + (headroom ? headroom_size(e) : 0);
    return slab_in_use(&e->slab) + size <= limit + atomic_get_relaxed(&e->column_memory);
}

vel_status soft_limit_check(vel_engine *e, uint64_t size, bool headroom, bool nonblock) {
    if (!e->slab.budget || fits(e, size, headroom)) return VEL_OK;
    if (nonblock) return VEL_BUSY;
    engine_undo_collect(e);
    return fits(e, size, headroom) ? VEL_OK : VEL_E_MEMORY_LIMIT;
}

vel_status soft_limit_defragment(vel_engine *e, int flags) {
    uint64_t memory = atomic_get_relaxed(&e->slab.memory) + atomic_get_relaxed(&e->slab.charged);
    if (!e->slab.budget || memory <= e->slab.budget || !defragment_is_due(e)) return VEL_OK;
    if (flags & APPLY_NONBLOCK) return VEL_BUSY;
    defragment_waiting(e);
    return VEL_OK;
}

uint64_t soft_limit_local_bytes(const vel_write *writes, size_t count) {
    uint64_t size = 0;
    for (const vel_write *w = writes; w < writes + count; w++)
        if ((w->kind == WRITE_PUT || w->kind == WRITE_MERGE || w->kind == WRITE_EDIT) &&
            w->collection->level)
            size += RECORD_HEADER_SIZE + w->body_size + (w->id ? w->id_size : 0);
    return size;
}

vel_status soft_limit_check_batch(vel_engine *e, const vel_write *writes, size_t count, int flags) {
    uint64_t size = soft_limit_local_bytes(writes, count);
    return size ? soft_limit_check(e, size, false, (flags & APPLY_NONBLOCK) != 0) : VEL_OK;
}
