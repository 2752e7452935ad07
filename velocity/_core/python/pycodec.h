/* pycodec.h: encodes Python values (value.h) and decodes them.
 *
 * All functions require an attached thread state (the GIL on GIL builds). The caller holds no lock
 * of the core and no epoch pin: encoding can raise and decoding allocates, so Python code may run.
 */
#ifndef VEL_PYCODEC_H
#define VEL_PYCODEC_H

#include <Python.h>

#include "value/names.h"
#include "value/value.h"

/* Call once per extension, at import. schema_error is the exception class for values that cannot be
 * stored. Returns 0, or -1 with an exception set. */
int pycodec_init(PyObject *schema_error);

/* Append the body of `fields` (a dict, which is iterated in place, or any Mapping with str keys) to
 * *out. Returns 0, or -1 with *out unchanged and SchemaError set; its message has the path
 * (`a.b[3]`), the actual type and the allowed types. MemoryError and exceptions from user code (a
 * Mapping, a tzinfo) propagate. New names are added to `names` and remain even on failure. */
int body_encode(PyObject *fields, vel_names *names, vel_buffer *out);

/* Like body_encode, for one value with its tag. */
int value_encode(PyObject *value, vel_names *names, vel_buffer *out);

/* Decode a body into a new dict. Keys are shared objects, values are new. Returns NULL with
 * ValueError set if the body is malformed; validated records never are. */
PyObject *body_decode(const uint8_t *body, size_t size, vel_names *names);

/* The value of field `name` (a str), as a new reference. NULL without an exception: there is no
 * such field. NULL with an exception: an error. */
PyObject *body_decode_field(const uint8_t *body, size_t size, vel_names *names, PyObject *name);

/* Like body_decode_field, for a nested field. `path` is a tuple of one or more names. */
PyObject *body_decode_path(const uint8_t *body, size_t size, vel_names *names, PyObject *path);

/* Whether the body has field `name`: 1, 0, or -1 with an exception. */
int body_has_field(const uint8_t *body, size_t size, vel_names *names, PyObject *name);

/* The number of fields in the body, or -1 with an exception. */
Py_ssize_t body_count_fields(const uint8_t *body, size_t size);

/* A list of the body's field names, in order. */
PyObject *body_decode_names(const uint8_t *body, size_t size, vel_names *names);

/* Decode one value, which starts with its tag. */
PyObject *value_decode(const uint8_t *value, const uint8_t *end, vel_names *names);

/* Convert nanoseconds since 1970 to an aware UTC datetime, rounding down to microseconds. */
PyObject *time_decode_ns(int64_t ns);

#endif
