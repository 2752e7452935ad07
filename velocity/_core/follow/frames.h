/* frames.h: reads, validates and applies the frames that a read-only follower has not applied yet.
 *
 * Reading changes nothing in the engine, so a cursor can also check that frames are intact before
 * the first of them is applied.
 *
 * Threads: requires the follower's lock.
 *
 * Ordering: the owner releases a frame by storing its length in a shared mapping. A read call
 * copies bytes in any order, and is no barrier. So checksums validate each frame, and acquire
 * fences order each read after that of the watermark, and before a retry or the check of the
 * manifest.
 */
#ifndef VEL_FRAMES_H
#define VEL_FRAMES_H

#include "follow/follower.h"

typedef struct {
    vel_segment *segment;     /* NULL: the next frame begins a segment */
    uint32_t entered;         /* how many of the tailer's segments it has entered */
    uint64_t at, seq;         /* offset after the last frame read, and its sequence number */
    size_t size;              /* bytes of the frames in the follower's window; they end at `at` */
} frame_cursor;

/* A cursor after the last frame that was applied. */
VEL_INLINE frame_cursor frames_begin(const vel_follower *f) {
    return (frame_cursor){.segment = f->current, .at = f->current ? f->current->tail : 0,
                          .seq = f->e->log.seq};
}
/* Read the next frames, at least one and none after `limit`, into the follower's window. Returns
 * VEL_OK; VEL_END; VEL_NOT_FOUND if the next frame was written but is in no open segment; VEL_E_*.
 * Requires: tailer_poll was called after the frames up to `durable` had been synced. */
vel_status frames_read(vel_follower *f, frame_cursor *c, uint64_t durable, uint64_t limit,
                       vel_error *error);
/* Apply the most recently read frames. Requires commit_lock, and that all earlier frames are
 * applied. */
vel_status frames_apply(vel_follower *f, frame_cursor *c, vel_error *error);

#endif
