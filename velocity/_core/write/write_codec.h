/* write_codec.h: encodes and decodes remote writes, the eventual writes that nodes exchange. Each
 * is a list in a message: id, commit timestamp, node, version, creation time, expiry and fields.
 *
 * Thread-safe, as value.h and names.h are.
 */
#ifndef VEL_WRITE_CODEC_H
#define VEL_WRITE_CODEC_H

#include "value/names.h"

/* Begin a list of `count` writes in an empty buffer. All three return false if out of memory. */
bool write_codec_begin(uint32_t count, vel_buffer *out);
/* Add the write that produced a local record. `node` is this node's encoded name. Also returns
 * false if body_to_inline does. */
bool write_codec_add(const uint8_t *record, const vel_names *names, const vel_buffer *node,
                     vel_buffer *out);
bool write_codec_end(vel_buffer *out);

/* A received write. The pointers refer to its encoded bytes. */
typedef struct {
    const uint8_t *id, *node, *fields;         /* two strings (not validated) and an object */
    size_t id_size, node_size, fields_size;    /* fields_size 0: a delete */
    int64_t clock, version, created, expiry;
} vel_remote_write;

/* Returns false if the bytes are not a valid write. */
bool write_codec_read(const uint8_t *write, size_t size, vel_remote_write *out);

#endif
