/* write_codec.h: eventual writes as a node sends them to the others. Each is a list of a message:
 * id, stamp, node, version, the times of creation and of expiry, and the fields.
 *
 * Thread-safe, as value.h and names.h are.
 */
#ifndef VEL_WRITE_CODEC_H
#define VEL_WRITE_CODEC_H

#include "value/names.h"

/* Begin a list of `count` writes in an empty buffer. All three return false without memory. */
bool write_codec_begin(uint32_t count, vel_buffer *out);
/* Add the write that has made a record on this node. `node` is its name, encoded. Also false as
 * body_to_inline is. */
bool write_codec_add(const uint8_t *record, const vel_names *names, const vel_buffer *node,
                     vel_buffer *out);
bool write_codec_end(vel_buffer *out);

/* One write that has come. The pointers lead into its bytes. */
typedef struct {
    const uint8_t *id, *node, *fields;         /* two texts, which are not checked, and an object */
    size_t id_size, node_size, fields_size;    /* the last is 0: the document is gone */
    int64_t clock, version, created, expiry;
} vel_remote_write;

/* False: the bytes are no write. */
bool write_codec_read(const uint8_t *write, size_t size, vel_remote_write *out);

#endif
