/* read_nowait.h: reads a cold record if the operating system has it in its page cache.
 *
 * Threads: requires an attached thread state, and no pin.
 */
#ifndef VEL_READ_NOWAIT_H
#define VEL_READ_NOWAIT_H

#include "db/engine.h"

/* Like engine_read_cold, but never waits for the disk or a lock. Returns VEL_OK if it has read the
 * record from the log. Otherwise it returns VEL_BUSY, also after an error, which engine_read_cold
 * then reports. */
vel_status engine_read_nowait(vel_engine *e, vel_collection *c, uint64_t hash, const uint8_t *id,
                              size_t id_size, vel_buffer *out);

#endif
