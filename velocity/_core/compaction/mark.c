/* mark.c: see mark.h. */
#include "compaction/mark.h"

#include "compaction/liveness.h"

typedef struct {
    liveness puts;
    uint32_t *offsets;  /* of those puts */
    size_t count, capacity;
    uint32_t smallest;  /* the size of the smallest put, even if it is dead */
} marker;

static vel_status add_group(marker *m, const op_group *group) {
    bool may_be_live[OP_GROUP_MAX];
    vel_status status = array_reserve(m->offsets, m->count, m->capacity, group->count, 256);
    if (!status) status = liveness_add(&m->puts, group, may_be_live);
    for (uint32_t i = 0; !status && i < group->count; i++) {
        const segment_op *op = &group->ops[i];
        if (op->kind == OP_PUT && op->size < m->smallest) m->smallest = op->size;
        if (may_be_live[i]) m->offsets[m->count++] = (uint32_t)op->at;
    }
    return status;
}

static live_bitmap *bitmap_of(const marker *m, const vel_segment *s) {
    live_bitmap *bitmap = live_bitmap_new(m->smallest, (uint32_t)(s->tail / m->smallest / 8 + 1));
    for (size_t i = 0; bitmap && i < m->count; i++)
        if (liveness_is_live(&m->puts, i)) live_bitmap_add(bitmap, m->offsets[i]);
    return bitmap;
}

vel_status mark_live_puts(vel_engine *e, vel_segment *s, live_bitmap **out, vel_error *error) {
    segment_reader reader = segment_reader_of(s);
    marker m = {.puts.e = e, .smallest = OP_SIZE_MAX};
    op_group group;
    vel_status status = VEL_OK;
    while (!status && !(status = segment_reader_next(&reader, &group, error)))
        status = atomic_get_relaxed(&e->closing) ? VEL_E_CLOSED : add_group(&m, &group);
    if (status == VEL_END) status = liveness_resolve(&m.puts, error);
    if (!status && !(*out = bitmap_of(&m, s))) status = VEL_E_NOMEM;
    free(m.offsets);
    liveness_free(&m.puts);
    segment_reader_close(&reader);
    return status;
}
