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

/* Call it once per extension, at import. schema_error: the exception class for values that cannot
 * be stored. Returns 0, or -1 with an exception set. */
int pycodec_init(PyObject *schema_error);

/* Append the body of `fields` (a dict, or any Mapping with str keys; a dict is walked in place) to
 * *out. Returns 0, or -1 with SchemaError set, its text naming the path (`a.b[3]`), the type met
 * and what is allowed; *out is then as it was. Errors of code that runs inside (a Mapping's, a
 * time zone's) and MemoryError pass through. Unknown names are added to `names`, and stay. */
int body_encode(PyObject *fields, vel_names *names, vel_buffer *out);

/* Append one value with its tag. Otherwise it works as body_encode. */
int value_encode(PyObject *value, vel_names *names, vel_buffer *out);

/* Decode the whole body into a new dict. Keys are shared objects, values are new. Returns NULL with
 * ValueError set if the body is malformed; validated records never are. */
PyObject *body_decode(const uint8_t *body, size_t size, vel_names *names);

/* The value of field `name` (a str), as a new reference. NULL without an exception: there is no
 * such field. NULL with an exception: an error. */
PyObject *body_decode_field(const uint8_t *body, size_t size, vel_names *names, PyObject *name);

/* The same for a field inside objects. path: a tuple of one or more names. */
PyObject *body_decode_path(const uint8_t *body, size_t size, vel_names *names, PyObject *path);

/* Whether the body has field `name`: 1, 0, or -1 with an exception. */
int body_has_field(const uint8_t *body, size_t size, vel_names *names, PyObject *name);

/* How many fields the body has, or -1 with an exception. */
Py_ssize_t body_count_fields(const uint8_t *body, size_t size);

/* A list of the body's field names, in order. */
PyObject *body_decode_names(const uint8_t *body, size_t size, vel_names *names);

/* Decode one value, which starts with its tag. */
PyObject *value_decode(const uint8_t *value, const uint8_t *end, vel_names *names);

/* Turn nanoseconds since 1970 into an aware datetime (UTC, microseconds, rounded down). */
PyObject *time_decode_ns(int64_t ns);

#endif
