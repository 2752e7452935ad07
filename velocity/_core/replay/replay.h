/* replay.h: applies frames of the log: those behind the runs when a database is opened, and those
 * that another process writes to an engine that only reads.
 *
 * The conditions of a write were checked when its frame was written, and are not checked again. A
 * document gets a block that names its place in the log. keydir/read.h then reads it from there.
 *
 * Threads: commit_lock.
 */
#ifndef VEL_REPLAY_H
#define VEL_REPLAY_H

#include "db/engine.h"

/* Apply the operations of a frame that frame_read has accepted, from operation *done on. `frame`
 * has the bytes of the frame, which lie at frame_at in the segment. *done counts on, so that the
 * call can be repeated after a failure. Returns VEL_OK, an error of reading, VEL_E_UNINDEXABLE if
 * an index cannot hold a document, or VEL_NOT_FOUND for a collection id that was never assigned. */
vel_status replay_frame(vel_engine *e, vel_segment *s, uint64_t frame_at, const uint8_t *frame,
                        uint32_t *done, vel_error *error);
/* The collection id of the operation at which replay_frame has stopped. */
uint32_t replay_collection(const uint8_t *frame, uint32_t done);
/* Apply all operations from a place on: an offset in the segment at a position of the list. Notes
 * in the engine's runs_tail what changes. VEL_OK; VEL_E_*. Requires: nobody else knows
 * the engine. */
vel_status replay_from(vel_engine *e, uint32_t position, uint64_t offset, vel_error *error);
/* Apply one operation, which is at that location. The same returns. */
vel_status replay_operation(vel_engine *e, uint64_t address, const segment_op *op,
                            vel_error *error);

#endif
