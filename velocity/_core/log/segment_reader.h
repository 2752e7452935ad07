/* segment_reader.h: reads and validates all operations of a sealed segment, through a window that
 * fits in the CPU cache. A frame's checksum is verified only after its operations were returned.
 *
 * Threads: a reader belongs to one thread, which keeps the segment from being removed.
 */
#ifndef VEL_SEGMENT_READER_H
#define VEL_SEGMENT_READER_H

#include "log/segment.h"
#include "log/segment_file.h"

#define OP_GROUP_MAX 32u

/* Consecutive operations. Their payloads are valid until the reader's next call. */
typedef struct {
    uint32_t count;
    segment_op ops[OP_GROUP_MAX];
    uint64_t addresses[OP_GROUP_MAX];
} op_group;

typedef struct {
    vel_segment *segment;
    vel_buffer window;
    uint64_t from, at;        /* offsets of the window, and of the next byte to parse */
    uint64_t next;            /* see op_address */
    /* The current frame: */
    uint64_t seq, frame_at, frame_limit, checksum;
    uint32_t stored_checksum, ops_left;
} segment_reader;

segment_reader segment_reader_of(vel_segment *s);
/* Returns VEL_OK, VEL_END, VEL_E_CORRUPT, VEL_E_IO or VEL_E_NOMEM. The group may be empty. */
vel_status segment_reader_next(segment_reader *r, op_group *out, vel_error *error);
void segment_reader_close(segment_reader *r);

#endif
