/* frame_overlay.h: publishes the documents of a frame at one moment (db/publication.h).
 *
 * Threads: commit_lock.
 */
#ifndef VEL_FRAME_OVERLAY_H
#define VEL_FRAME_OVERLAY_H

#include "db/publication.h"

typedef struct {
    vel_overlay overlay;
    vel_write *writes;   /* the frame's puts and deletes; owned, together with `outcomes` */
    uint64_t *outcomes;
    batch_index index;
} frame_overlay;

/* Begin the publication of the frame at a segment's tail, and define its field names. Returns
 * VEL_OK, after which the caller replays the frame and calls frame_overlay_end, or as
 * replay_operation does. */
vel_status frame_overlay_begin(frame_overlay *x, vel_engine *e, const vel_segment *s,
                               const uint8_t *frame, vel_error *error);
void frame_overlay_end(frame_overlay *x, vel_engine *e);

#endif
