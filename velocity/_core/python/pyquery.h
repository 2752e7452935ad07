/* pyquery.h: extracts the shape of a query: its filter and sort without the filter's values.
 *
 * Queries of the same shape share a cached plan, so one traversal recognizes a frequent query and
 * extracts its values. The parts of a shape are:
 *   - whether there is no limit, a small one or a large one;
 *   - each name in the filter and its nested objects: paths, operators, and fields of values;
 *   - before an object's names, their count; before a list's items, Ellipsis and their count, and
 *     None before each item;
 *   - NotImplemented before each None, since null equals missing and cannot be a bound;
 *   - for an $in or a $nin with only scalars, which is one value: Ellipsis twice, and a number for
 *     its approximate length and whether it has None;
 *   - for a pattern, which is followed by its prefix as another value: False, and whether that is
 *     not empty;
 *   - True and each string in an $expr or a $jsonSchema, since it may be a path;
 *   - None, as a separator;
 *   - the fields of the sort, each with its direction if that is separate;
 *   - Ellipsis, if the ties of a sort may be in any order.
 * Only the structure is checked here. Paths and operators are validated before a plan is cached.
 *
 * All functions require an attached thread state. Thread-safe: a shape belongs to one call.
 */
#ifndef VEL_PYQUERY_H
#define VEL_PYQUERY_H

#include <Python.h>

#include "base/base.h"

#define QUERY_PARTS_MAX 64u
#define QUERY_VALUES_MAX 64u
#define QUERY_SHORT_SET 64    /* items of a list whose ranges can be merged */
#define QUERY_SMALL_LIMIT 256u

typedef struct {
    uint32_t part_count, value_count;
    size_t item_count;                   /* of the values that are lists */
    bool has_native;                     /* a value has a native type (value.h) */
    bool in_expression;                  /* during the traversal */
    PyObject *parts[QUERY_PARTS_MAX];    /* owned, like the values: str, int, bool, None */
    PyObject *values[QUERY_VALUES_MAX];  /* in the order of the filter. A list is a tuple */
} query_shape;

/* Fill *s for a query of `limit` documents (UINT64_MAX: all). Returns whether the query is simple:
 * its values are str, int, float, bool, bytes, Decimal, date, datetime, None or patterns, in
 * objects and lists, no operator has NaN, no expression has $$NOW or a native type, and there are
 * not too many parts and values. Call query_shape_close in both cases. */
bool query_shape_read(query_shape *s, PyObject *filter, PyObject *sort, uint64_t limit,
                      bool any_ties);
void query_shape_close(query_shape *s);

/* A hash below 256, so that it is one of Python's cached ints. Equal shapes have equal hashes. */
uint32_t query_shape_hash(const query_shape *s);
/* The parts as a new tuple, or NULL with an exception. */
PyObject *query_shape_parts(const query_shape *s);
bool query_shape_equal(const query_shape *s, PyObject *parts);
/* Append the order key of a query_shape's value, or those of its items. Returns VEL_OK, or
 * VEL_E_PYTHON with an exception of pykey_append. */
vel_status query_shape_keys(const void *shape, uint32_t position, vel_buffer *out);

/* The string that all matches of a regular expression start with, which may be empty. The pattern
 * is a str without options, or compiled. *is_all is set if it requires nothing else. Returns NULL
 * with an exception on failure. */
PyObject *query_pattern_prefix(PyObject *pattern, bool *is_all);

#endif
