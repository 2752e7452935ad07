/* value_inline.h: bodies of messages, whose names are all written out, made into those of a
 * collection, and back. Thread-safe, as value.h and names.h are. */
#ifndef VEL_VALUE_INLINE_H
#define VEL_VALUE_INLINE_H

#include "value/names.h"
#include "value/value.h"

/* Append room for the head of a list or an object, and later write it at offset `at`. Between the
 * two comes its count and what it holds. False: there is no memory, or it is too large. */
bool container_begin(vel_buffer *out);
bool container_end(bool list, size_t at, vel_buffer *out);

/* Append the body that an object of a message is, with the numbers of its names. False: the value
 * is no such object, a name has no number yet, a field may be an operator or a marker
 * (message.pxi), or there is no memory; *out has its size of before. Decoding and encoding the
 * value then says what it is. */
bool body_from_inline(const uint8_t *value, const uint8_t *end, const vel_names *names,
                      vel_buffer *out);
/* Append the object of a message that a body is. False: a field may be taken for a marker, or there
 * is no memory. */
bool body_to_inline(const uint8_t *body, size_t size, const vel_names *names, vel_buffer *out);

#endif
