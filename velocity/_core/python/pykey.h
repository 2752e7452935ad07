/* pykey.h: converts between Python values and order keys (value_key.h).
 *
 * All functions require an attached thread state, and that pycodec_init and pykey_init were called.
 * Thread-safe.
 */
#ifndef VEL_PYKEY_H
#define VEL_PYKEY_H

#include <Python.h>

#include "value/value_key.h"

/* Returns 0, or -1 with an exception. */
int pykey_init(void);

/* Append the key of a value to *out. Returns 0, or -1 with an exception: SchemaError for a value
 * that no document can hold, ValueError if out->size would exceed the limit, MemoryError. On
 * failure *out is unchanged. */
int pykey_append(PyObject *value, bool descending, size_t limit, vel_buffer *out);

/* The key as bytes: a new reference, or NULL with an exception. */
PyObject *pykey_bytes(PyObject *value, bool descending);

/* Decode concatenated keys, each ascending or descending. Returns a new tuple, or NULL with an
 * exception (ValueError if a key is malformed). Equal values have the same key, so an integral
 * float decodes as an int, a decimal as an equal int or float if there is one, a time as UTC, a
 * naive midnight as a date, an object with its fields in name order, and a missing field
 * as None. */
PyObject *pykey_values(const uint8_t *key, size_t size);

#endif
