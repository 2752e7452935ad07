/* pyquery.c: see pyquery.h. */
#include "python/pyquery.h"

#include "python/pydict.h"
#include "python/pykey.h"
#include "python/pytime.h"

VEL_INLINE bool add_part(query_shape *s, PyObject *part) {
    if (s->part_count == QUERY_PARTS_MAX) return false;
    Py_INCREF(part);
    s->parts[s->part_count++] = part;
    return true;
}

VEL_INLINE bool is_plain(PyObject *value) {
    return PyUnicode_CheckExact(value) || PyLong_CheckExact(value) || value == Py_None ||
           PyBool_Check(value) || PyFloat_CheckExact(value) || PyBytes_CheckExact(value) ||
           (pytime_check(value) && !pytime_is_folded(value));
}

VEL_INLINE bool add_value(query_shape *s, PyObject *value) {
    if (s->value_count == QUERY_VALUES_MAX || !is_plain(value)) return false;
    Py_INCREF(value);
    s->values[s->value_count++] = value;
    return true;
}

static bool add_count(query_shape *s, Py_ssize_t size) {
    PyObject *count = size <= QUERY_VALUES_MAX ? PyLong_FromSsize_t(size) : NULL;
    bool added = count && add_part(s, count);  /* small ints are cached: this cannot fail */
    Py_XDECREF(count);
    return added;
}

static bool add_entries(query_shape *s, PyObject *dict,
                        bool (*add)(query_shape *s, PyObject *key, PyObject *value));
static bool add_operator(query_shape *s, PyObject *name, PyObject *argument);

static bool add_item(query_shape *s, PyObject *item) {
    if (item == Py_None && !add_part(s, Py_NotImplemented)) return false;
    if (!PyDict_CheckExact(item)) return add_value(s, item);
    return add_count(s, PyDict_GET_SIZE(item)) && add_entries(s, item, add_operator);
}

static bool add_list(query_shape *s, PyObject *list) {
    bool simple = true;
    LOCK_CONTAINER(list);
    Py_ssize_t size = PyList_GET_SIZE(list);
    simple = add_part(s, Py_Ellipsis) && add_count(s, size);
    for (Py_ssize_t i = 0; simple && i < size && i < PyList_GET_SIZE(list); i++) {
        PyObject *item = Py_NewRef(PyList_GET_ITEM(list, i));
        simple = add_item(s, item);
        Py_DECREF(item);
    }
    UNLOCK_CONTAINER();
    return simple;
}

/* Add an operator, or a condition within one. NaN is rejected, because it cannot be a bound. */
static bool add_operator(query_shape *s, PyObject *name, PyObject *argument) {
    if (!PyUnicode_CheckExact(name) || !add_part(s, name)) return false;
    if (PyList_CheckExact(argument)) return add_list(s, argument);
    if (PyFloat_CheckExact(argument) && PyFloat_AS_DOUBLE(argument) != PyFloat_AS_DOUBLE(argument))
        return false;
    return add_item(s, argument);
}

/* Add every entry of a dict. On free-threaded builds, blocking on an inner container's lock
 * releases this one's, so hold a reference to the value and refresh the view after each entry. */
static bool add_entries(query_shape *s, PyObject *dict,
                        bool (*add)(query_shape *s, PyObject *key, PyObject *value)) {
    bool simple = true;
    Py_ssize_t position = 0;
    PyObject *key, *value;
    LOCK_CONTAINER(dict);
    for (pydict_view view = pydict_view_of(dict);
         simple && pydict_next(&view, &position, &key, &value); view = pydict_view_of(dict)) {
        Py_INCREF(value);
        simple = add(s, key, value);
        Py_DECREF(value);
    }
    UNLOCK_CONTAINER();
    return simple;
}

static bool add_condition(query_shape *s, PyObject *path, PyObject *condition) {
    if (!PyUnicode_CheckExact(path) || !add_part(s, path)) return false;
    return PyList_CheckExact(condition) ? add_list(s, condition) : add_item(s, condition);
}

static bool add_sort(query_shape *s, PyObject *sort) {
    bool simple = true;
    if (sort == Py_None) return true;
    if (PyUnicode_CheckExact(sort)) return add_part(s, sort);
    if (!PyList_CheckExact(sort) && !PyTuple_CheckExact(sort)) return false;
    LOCK_CONTAINER(sort);
    for (Py_ssize_t i = 0; simple && i < PySequence_Fast_GET_SIZE(sort); i++) {
        PyObject *field = PySequence_Fast_GET_ITEM(sort, i);
        simple = PyUnicode_CheckExact(field) && add_part(s, field);
    }
    UNLOCK_CONTAINER();
    return simple;
}

bool query_shape_read(query_shape *s, PyObject *filter, PyObject *sort, bool all) {
    s->part_count = s->value_count = 0;
    if (filter != Py_None && !PyDict_CheckExact(filter)) return false;
    return add_part(s, all ? Py_True : Py_False) &&
           (filter == Py_None || add_entries(s, filter, add_condition)) &&
           add_part(s, Py_None) && add_sort(s, sort);
}

void query_shape_close(query_shape *s) {
    for (uint32_t i = 0; i < s->part_count; i++) Py_DECREF(s->parts[i]);
    for (uint32_t i = 0; i < s->value_count; i++) Py_DECREF(s->values[i]);
    s->part_count = s->value_count = 0;
}

uint32_t query_shape_hash(const query_shape *s) {
    uint64_t hash = s->part_count;
    for (uint32_t i = 0; i < s->part_count; i++) {
        PyObject *part = s->parts[i];  /* a str that was a dict key has its hash cached */
        uint64_t own = PyUnicode_CheckExact(part) ? (uint64_t)PyObject_Hash(part) : (uintptr_t)part;
        hash = (hash ^ own) * 0x9E3779B97F4A7C15u;
        hash ^= hash >> 32;
    }
    return hash & 0xFF;
}

PyObject *query_shape_parts(const query_shape *s) {
    PyObject *parts = PyTuple_New(s->part_count);
    for (uint32_t i = 0; parts && i < s->part_count; i++) {
        Py_INCREF(s->parts[i]);
        PyTuple_SET_ITEM(parts, i, s->parts[i]);
    }
    return parts;
}

static bool same_text(PyObject *a, PyObject *b) {
    return PyUnicode_CheckExact(a) && PyUnicode_CheckExact(b) && PyUnicode_Compare(a, b) == 0;
}

bool query_shape_equal(const query_shape *s, PyObject *parts) {
    if (PyTuple_GET_SIZE(parts) != s->part_count) return false;
    for (uint32_t i = 0; i < s->part_count; i++) {
        PyObject *part = PyTuple_GET_ITEM(parts, i);
        if (part != s->parts[i] && !same_text(part, s->parts[i])) return false;
    }
    return true;
}

vel_status query_shape_key(const void *shape, uint32_t position, vel_buffer *out) {
    const query_shape *s = shape;
    return pykey_append(s->values[position], false, SIZE_MAX, out) ? VEL_E_PYTHON : VEL_OK;
}
