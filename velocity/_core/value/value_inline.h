/* value_inline.h: converts between the bodies of messages, in which all names are inline, and
 * bodies that use a collection's name numbers. Thread-safe, like value.h and names.h. */
#ifndef VEL_VALUE_INLINE_H
#define VEL_VALUE_INLINE_H

#include "value/names.h"
#include "value/value.h"

/* container_begin reserves the header of a list or an object. After the caller has appended the
 * count and the contents, container_end writes the header at offset `at`. Both return false if out
 * of memory or if the container is too large. */
bool container_begin(vel_buffer *out);
bool container_end(bool list, size_t at, vel_buffer *out);

/* Convert an object of a message to a body with name numbers, and append it. Returns false, with
 * out->size unchanged, if the value is not a valid object, a name may yet get a number, a field may
 * be an operator or a marker (message.pxi), a type is not enabled, or memory runs out. The caller
 * then falls back to decoding and encoding the value. */
bool body_from_inline(const uint8_t *value, const uint8_t *end, const vel_names *names,
                      vel_buffer *out);
/* Like body_from_inline, but names without a number are added. They remain even on failure. */
bool body_adopt_inline(const uint8_t *value, const uint8_t *end, vel_names *names,
                       vel_buffer *out);
/* Like body_from_inline, for any value, whose fields may be operators. After a failure *out has a
 * part of it. Requires: body_validate has accepted the message. */
bool value_from_inline(const uint8_t *value, const uint8_t *end, const vel_names *names,
                       vel_buffer *out);
/* Convert a body to an object of a message, and append it. Returns false if a field could be
 * mistaken for a marker, or if out of memory. */
bool body_to_inline(const uint8_t *body, size_t size, const vel_names *names, vel_buffer *out);
/* Like body_to_inline, for one value of a body. */
bool value_to_inline(const uint8_t *value, const uint8_t *end, const vel_names *names,
                     vel_buffer *out);
/* Append a body of the dictionary `from` with the numbers of `to`, which gains the names that it
 * lacks. Returns false if the body is malformed or memory runs out. */
bool body_renumber(const uint8_t *body, size_t size, const vel_names *from, vel_names *to,
                   vel_buffer *out);
/* Like body_renumber, but only make the late names (names.h) inline. */
bool body_inline_late(const uint8_t *body, size_t size, const vel_names *names, vel_buffer *out);

#endif
