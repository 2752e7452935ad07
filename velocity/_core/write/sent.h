/* sent.h: eventual writes as a node sends them to the others. Each is a list of a message: id,
 * stamp, node, version, the times of creation and of expiry, and the fields.
 *
 * Thread-safe, as value.h and names.h are.
 */
#ifndef VEL_SENT_H
#define VEL_SENT_H

#include "value/names.h"

/* Begin a list of `count` writes in an empty buffer. All three return false without memory. */
bool sent_begin(uint32_t count, vel_buffer *out);
/* Add the write that has made a record on this node. `node` is its name, encoded. Also false as
 * spelled_of_body is. */
bool sent_add(const uint8_t *record, const vel_names *names, const vel_buffer *node,
              vel_buffer *out);
bool sent_end(vel_buffer *out);

#endif
