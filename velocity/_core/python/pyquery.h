/* pyquery.h: extracts the shape of a query: its filter and sort without the filter's values.
 *
 * Queries of the same shape share a cached plan, so one traversal recognizes a frequent query and
 * extracts its values without creating an object. The parts of a shape are:
 *   - whether there is no limit;
 *   - each name in the filter and its nested objects: paths, operators, and fields of values;
 *   - before an object's names, their count; before a list's items, Ellipsis and their count;
 *   - NotImplemented before each None, since null equals missing and cannot be a bound;
 *   - None, as a separator;
 *   - the fields of the sort.
 * Only the structure is checked here. Paths and operators are validated before a plan is cached.
 *
 * All functions require an attached thread state. Thread-safe: a shape belongs to one call.
 */
#ifndef VEL_PYQUERY_H
#define VEL_PYQUERY_H

#include <Python.h>

#include "base/base.h"

#define QUERY_PARTS_MAX 64u
#define QUERY_VALUES_MAX 256u

typedef struct {
    uint32_t part_count, value_count;
    PyObject *parts[QUERY_PARTS_MAX];    /* owned, like the values: str, int, bool, None */
    PyObject *values[QUERY_VALUES_MAX];  /* in the order of the filter */
} query_shape;

/* Fill *s. Returns whether the query is simple: its values are str, int, float, bool, bytes,
 * datetime or None, in objects and lists, no operator has NaN, and there are not too many parts and
 * values. Call query_shape_close in both cases. */
bool query_shape_read(query_shape *s, PyObject *filter, PyObject *sort, bool all);
void query_shape_close(query_shape *s);

/* A hash below 256, so that it is one of Python's cached ints. Equal shapes have equal hashes. */
uint32_t query_shape_hash(const query_shape *s);
/* The parts as a new tuple, or NULL with an exception. */
PyObject *query_shape_parts(const query_shape *s);
bool query_shape_equal(const query_shape *s, PyObject *parts);
/* Append the order key of a query_shape's value. Returns VEL_OK, or VEL_E_PYTHON with an exception
 * of pykey_append. */
vel_status query_shape_key(const void *shape, uint32_t position, vel_buffer *out);

#endif
