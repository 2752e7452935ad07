/* frames.c: see frames.h. */
#include "follow/frames.h"

#include "checkpoint/checkpoint.h"
#include "db/catalog.h"
#include "db/wake.h"
#include "db/watchers.h"
#include "follow/collections.h"
#include "follow/frame_overlay.h"
#include "keydir/evict.h"
#include "replay/replay.h"

#define WINDOW_FIRST ((size_t)4 << 10)  /* bytes read when there may be nothing new */
#define WINDOW ((size_t)64 << 10)       /* bytes read after a read that found frames */
/* A read is not atomic: it may see a frame's length without all its other bytes, or even a torn
 * length. A frame is corrupt only if this many reads fail. */
#define READS_MAX 3

/* Advance the cursor over the valid frames at the start of the window. Returns why the next frame
 * is not valid. */
static const char *accept_frames(frame_cursor *c, const uint8_t *data, size_t size,
                                 uint64_t limit) {
    const char *why = "unexpected sequence number";
    segment_frame frame;
    while (c->seq < limit && !frame_read(data, size, c->size, c->segment->salt, &frame, &why) &&
           frame.seq == c->seq + 1) {
        c->size += frame.length;
        c->at += frame.length;
        c->seq++;
    }
    return why;
}

/* Read from the cursor's segment. Only a read that starts at a frame can show that the frame is
 * missing or corrupt: the end of a window is not the end of the log. VEL_BUSY: the next frame is
 * beyond the limit. */
static vel_status read_window(vel_buffer *window, frame_cursor *c, uint64_t limit,
                              vel_error *error) {
    size_t read_size = c->size ? WINDOW : WINDOW_FIRST, got;
    c->size = 0;
    if (window->capacity > 4 * WINDOW) buffer_free(window);
    __atomic_thread_fence(__ATOMIC_ACQUIRE);
    for (int failures = 0;;) {
        vel_status status = buffer_reserve(window, read_size);
        if (!status) status = segment_read(c->segment, c->at, window->data, read_size, &got, error);
        if (status) return status;
        __atomic_thread_fence(__ATOMIC_ACQUIRE);
        const char *why = accept_frames(c, window->data, got, limit);
        if (c->size) return VEL_OK;
        uint32_t length = got < sizeof length ? 0 : load_u32(window->data);
        if (!length) return VEL_END;
        if (c->seq >= limit) return VEL_BUSY;
        if (got == read_size && length > read_size && length <= SEGMENT_SIZE_MAX)
            read_size = length;
        else if (++failures == READS_MAX)
            return vel_fail(error, VEL_E_CORRUPT, 0, c->segment->path, c->at,
                            "corrupt log data: %s", why);
    }
}

vel_status frames_read(vel_follower *f, frame_cursor *c, uint64_t durable, uint64_t limit,
                       vel_error *error) {
    for (;;) {
        if (atomic_get_relaxed(&f->e->closing)) return VEL_E_CLOSED;
        vel_status status = c->segment ? read_window(&f->window, c, limit, error) : VEL_END;
        bool torn = f->torn_seq == c->seq + 1 && c->seq >= durable;
        if ((f->limited = status == VEL_BUSY)) return VEL_END;
        if (status == VEL_E_CORRUPT && torn) return VEL_END;
        if (status != VEL_END) return status;
        vel_segment *next = tailer_at(&f->tailer, c->entered);
        if (!next) return c->seq < durable ? VEL_NOT_FOUND : VEL_END;
        if (next->base_seq != c->seq + 1) return torn || c->seq >= limit ? VEL_END : VEL_NOT_FOUND;
        c->segment = next;
        c->at = SEGMENT_HEADER_SIZE;
        c->entered++;
    }
}

/* Move the tailer's next segment to the log. Requires commit_lock. */
static vel_status enter_segment(vel_follower *f) {
    engine_requires_lock(f->e);
    vel_log *log = &f->e->log;
    vel_segment *next = tailer_at(&f->tailer, 0);
    log_assign_address(log, next);
    vel_status status = log_add_segment(log, next);
    if (status) return status;
    f->current = tailer_take(&f->tailer);
    segment_share(f->current, &log->files);
    return VEL_OK;
}

static void note_watched(vel_engine *e, const uint8_t *frame) {
    const uint8_t *at = frame + FRAME_HEADER_SIZE;
    for (uint32_t left = load_u32(frame + 16); left; left--) {
        segment_op op;
        op_view(at, &op);
        at += op.size;
        vel_collection *c = catalog_by_id(e, op.collection);
        if (c) watchers_note(e, c, e->log.seq + 1);
    }
}

/* Requires commit_lock. */
static vel_status apply_frame(vel_follower *f, const uint8_t *frame, vel_error *error) {
    engine_requires_lock(f->e);
    vel_engine *e = f->e;
    vel_segment *s = f->current;
    frame_overlay overlay;
    vel_status status = frame_overlay_begin(&overlay, e, s, frame, error);
    if (!status) {
        while ((status = replay_frame(e, s, s->tail, frame, &f->done, error)) == VEL_E_UNINDEXABLE)
            collections_drop_indexes(f, replay_collection(frame, f->done));
        frame_overlay_end(&overlay, e);
    }
    if (status == VEL_NOT_FOUND)
        return vel_fail(error, VEL_E_CORRUPT, 0, s->path, s->tail,
                        "corrupt log data: a frame refers to an unknown collection");
    if (status) return status;
    if (watchers_exist(e)) note_watched(e, frame);
    f->done = 0;
    s->tail += load_u32(frame);
    s->allocated = s->synced = s->tail;
    s->last_seq = e->log.seq + 1;
    atomic_set_release(&e->log.seq, s->last_seq);
    atomic_set_release(&e->log.durable_seq, s->last_seq);
    return VEL_OK;
}

vel_status frames_apply(vel_follower *f, frame_cursor *c, vel_error *error) {
    engine_requires_lock(f->e);
    const uint8_t *data = f->window.data;
    vel_status status = VEL_OK;
    for (; c->entered && !status; c->entered--) status = enter_segment(f);
    for (size_t at = 0; at < c->size && !status; at += load_u32(data + at))
        status = apply_frame(f, data + at, error);
    checkpoint_relieve_stall(f->e);
    if (checkpoint_is_due(f->e)) background_wake_checkpointer(f->e);
    evict_if_needed(f->e);
    epoch_collect(&f->e->limbo, &f->e->slab);
    return status;
}
