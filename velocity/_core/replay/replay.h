/* replay.h: applies log frames to the in-memory state: the log tail when a database is opened, and
 * the owner's writes in a read-only follower.
 *
 * The preconditions of a write and the unique indexes were checked when its frame was written, and
 * are not checked again. A document gets a cold block that holds its log pointer; keydir/read.h
 * reads the record from there.
 *
 * Threads: requires commit_lock. After replay_frame and replay_operation, the caller ends the batch
 * (db/batch_seq.h).
 */
#ifndef VEL_REPLAY_H
#define VEL_REPLAY_H

#include "db/engine.h"

/* Apply the operations of a frame that frame_read has accepted, starting at operation *done.
 * `frame` points to the frame's bytes, and frame_at is its offset in the segment. *done is
 * advanced, so the call can be resumed after a failure. Returns VEL_OK, a read error,
 * VEL_E_UNINDEXABLE if a document cannot be indexed, or VEL_NOT_FOUND for a collection id that was
 * never assigned. */
vel_status replay_frame(vel_engine *e, vel_segment *s, uint64_t frame_at, const uint8_t *frame,
                        uint32_t *done, vel_error *error);
/* The collection id of the operation at which replay_frame has stopped. */
uint32_t replay_collection(const uint8_t *frame, uint32_t done);
/* Apply all operations from `offset` in the segment at a list position onwards, and record the
 * changes in the engine's runs_tail (tail.h). Returns VEL_OK or VEL_E_*. Requires: the engine is
 * not yet visible to other threads. */
vel_status replay_from(vel_engine *e, uint32_t position, uint64_t offset, vel_error *error);
/* Apply the operation at a log address. Returns as replay_frame. */
vel_status replay_operation(vel_engine *e, uint64_t address, const segment_op *op,
                            vel_error *error);

#endif
