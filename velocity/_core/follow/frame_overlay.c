/* frame_overlay.c: see frame_overlay.h. */
#include "follow/frame_overlay.h"

#include "db/block.h"
#include "db/catalog.h"
#include "replay/replay.h"

static uint64_t outcome(const void *context, size_t i) { return ((const uint64_t *)context)[i]; }

static void add_document(frame_overlay *x, vel_engine *e, uint64_t address, const segment_op *op) {
    vel_collection *c = catalog_by_id(e, op->collection);
    if (!c) return;
    vel_record r;
    record_read(op->payload, &r);
    size_t i = x->overlay.count++;
    write_begin(&x->writes[i], c, NULL, engine_hash(e, r.id, r.id_size), r.id, r.id_size,
                WRITE_CHECK, REQUIRE_NONE);
    x->outcomes[i] =
        op->kind == OP_PUT ? block_header_make(address, r.size, r.expiry != 0) | BLOCK_COLD : 0;
    batch_index_add(&x->index, i);
    batch_seq_begin(e, c);
}

vel_status frame_overlay_begin(frame_overlay *x, vel_engine *e, const vel_segment *s,
                               const uint8_t *frame, vel_error *error) {
    engine_requires_lock(e);
    size_t count = load_u32(frame + 16);
    x->writes = malloc((count + 1) * (sizeof *x->writes + sizeof *x->outcomes));
    if (!x->writes) return VEL_E_NOMEM;
    x->outcomes = (uint64_t *)(void *)(x->writes + count);
    x->overlay = (vel_overlay){&x->index, 0, outcome, x->outcomes};
    vel_status status = batch_index_open(&x->index, x->writes, count);
    segment_op op;
    for (uint64_t at = FRAME_HEADER_SIZE; count-- && !status; at += op.size) {
        uint64_t address = log_address(s, s->tail + at);
        op_view(frame + at, &op);
        if (op.kind == OP_DEFINE) status = replay_operation(e, address, &op, error);
        else add_document(x, e, address, &op);
    }
    if (status) frame_overlay_end(x, e);
    else publication_begin(e, x->overlay.count > 1 ? &x->overlay : NULL);
    return status;
}

void frame_overlay_end(frame_overlay *x, vel_engine *e) {
    publication_end(e, x->overlay.count > 1);
    batch_index_close(&x->index);
    free(x->writes);
}
