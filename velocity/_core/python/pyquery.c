/* pyquery.c: see pyquery.h. */
#include "python/pyquery.h"

#include "python/pydecimal.h"
#include "python/pydict.h"
#include "python/pykey.h"
#include "python/pytime.h"

VEL_INLINE bool add_part(query_shape *s, PyObject *part) {
    if (s->part_count == QUERY_PARTS_MAX) return false;
    Py_INCREF(part);
    s->parts[s->part_count++] = part;
    return true;
}

/* An expression can distinguish equal values of the native types, such as 1.0 and 1.00. */
static bool is_time_or_decimal(query_shape *s, PyObject *value) {
    bool is_time = pytime_check(value);
    if (is_time && pytime_has_zone(value)) return !pytime_is_folded(value);
    if (!is_time && !pydate_check(value) && !pydecimal_check_exact(value)) return false;
    s->has_native = true;
    return !s->in_expression;
}

VEL_INLINE bool is_plain(query_shape *s, PyObject *value) {
    return PyUnicode_CheckExact(value) || PyLong_CheckExact(value) || value == Py_None ||
           PyBool_Check(value) || PyFloat_CheckExact(value) || PyBytes_CheckExact(value) ||
           (!PyDict_CheckExact(value) && !PyList_CheckExact(value) && is_time_or_decimal(s, value));
}

VEL_INLINE bool is_sequence(PyObject *value) {
    return PyList_CheckExact(value) || PyTuple_CheckExact(value);
}

VEL_INLINE bool is_named(PyObject *name, const char *operator) {
    size_t size = strlen(operator);
    return (size_t)PyUnicode_GET_LENGTH(name) == size && PyUnicode_IS_ASCII(name) &&
           !memcmp(PyUnicode_DATA(name), operator, size);
}

/* Takes the reference. If that is NULL, it clears the exception: the general path reports it. */
VEL_INLINE bool add_value(query_shape *s, PyObject *value) {
    if (value && s->value_count < QUERY_VALUES_MAX) {
        s->values[s->value_count++] = value;
        return true;
    }
    if (!value) PyErr_Clear();
    Py_XDECREF(value);
    return false;
}

static bool add_count(query_shape *s, Py_ssize_t size) {
    PyObject *count = size <= QUERY_PARTS_MAX ? PyLong_FromSsize_t(size) : NULL;
    bool added = count && add_part(s, count);  /* small ints are cached: this cannot fail */
    Py_XDECREF(count);
    return added;
}

/* --- patterns --------------------------------------------------------------------------------- */

static bool is_among(Py_UCS4 c, const char *characters) {
    return c && c < 0x80 && strchr(characters, (int)c);
}

/* Whether the syntax at a position may let the preceding character occur zero times. A quantifier
 * after a comment or after flags, as in a(?#b)* or a(?i)*, applies to that character. */
static bool may_omit_previous(PyObject *pattern, Py_ssize_t at) {
    Py_UCS4 c = PyUnicode_READ_CHAR(pattern, at);
    if (c != '(' || at + 2 >= PyUnicode_GET_LENGTH(pattern)) return is_among(c, "*?{");
    return PyUnicode_READ_CHAR(pattern, at + 1) == '?' &&
           !is_among(PyUnicode_READ_CHAR(pattern, at + 2), ":=!<P");
}

static PyObject *text_prefix(PyObject *pattern, bool *is_all) {
    Py_ssize_t length = PyUnicode_GET_LENGTH(pattern), at = 1, count = 0;
    if (!length || PyUnicode_READ_CHAR(pattern, 0) != '^' ||
        PyUnicode_FindChar(pattern, '|', 0, length, 1) != -1)
        return PyUnicode_New(0, 0);
    Py_UCS4 *literals = PyMem_New(Py_UCS4, (size_t)length);
    if (!literals) return PyErr_NoMemory();
    for (; at < length; at++) {
        Py_UCS4 c = PyUnicode_READ_CHAR(pattern, at);
        if (c == '\\') {
            c = at + 1 < length ? PyUnicode_READ_CHAR(pattern, at + 1) : '0';
            if (Py_UNICODE_ISALNUM(c)) break;  /* a character class or a backreference */
            at++;
        } else if (is_among(c, ".^$*+?{}[]()")) {
            if (count && may_omit_previous(pattern, at)) count--;
            break;
        }
        literals[count++] = c;
    }
    *is_all = at == length;
    PyObject *prefix = PyUnicode_FromKindAndData(PyUnicode_4BYTE_KIND, literals, count);
    PyMem_Free(literals);
    return prefix;
}

PyObject *query_pattern_prefix(PyObject *pattern, bool *is_all) {
    enum { FLAG_UNICODE = 32 };  /* of the module re, which sets it by default */
    *is_all = false;
    if (PyUnicode_Check(pattern)) return text_prefix(pattern, is_all);
    PyObject *flags = PyObject_GetAttrString(pattern, "flags");
    PyObject *text = flags ? PyObject_GetAttrString(pattern, "pattern") : NULL;
    PyObject *prefix = !text ? NULL
                       : PyUnicode_Check(text) && PyLong_AsLong(flags) == FLAG_UNICODE
                           ? text_prefix(text, is_all)
                           : PyUnicode_New(0, 0);
    Py_XDECREF(flags);
    Py_XDECREF(text);
    return prefix;
}

/* Add a str or a compiled pattern. */
static bool add_pattern(query_shape *s, PyObject *pattern) {
    bool is_all;
    if (!add_value(s, Py_NewRef(pattern)) || !add_value(s, query_pattern_prefix(pattern, &is_all)))
        return false;
    bool has_prefix = PyUnicode_GET_LENGTH(s->values[s->value_count - 1]);
    return add_part(s, Py_False) && add_part(s, has_prefix ? Py_True : Py_False);
}

/* --- filters ---------------------------------------------------------------------------------- */

static bool add_entries(query_shape *s, PyObject *dict,
                        bool (*add)(query_shape *s, PyObject *key, PyObject *value));
static bool add_operator(query_shape *s, PyObject *name, PyObject *argument);
static bool add_list(query_shape *s, PyObject *list);

static bool add_item(query_shape *s, PyObject *item) {
    if (vel_unlikely(!is_plain(s, item))) {
        if (PyDict_CheckExact(item))
            return add_count(s, PyDict_GET_SIZE(item)) && add_entries(s, item, add_operator);
        if (is_sequence(item)) return add_list(s, item);
        return !strcmp(Py_TYPE(item)->tp_name, "re.Pattern") && add_pattern(s, item);
    }
    if (item == Py_None && !add_part(s, Py_NotImplemented)) return false;
    if (s->in_expression && PyUnicode_CheckExact(item) &&
        (is_named(item, "$$NOW") || !add_part(s, Py_True) || !add_part(s, item)))
        return false;
    return add_value(s, Py_NewRef(item));
}

static bool add_list(query_shape *s, PyObject *list) {
    bool simple = true;
    LOCK_CONTAINER(list);
    Py_ssize_t size = PySequence_Fast_GET_SIZE(list), i = 0;
    simple = add_part(s, Py_Ellipsis) && add_count(s, size);
    for (; simple && i < size && i < PySequence_Fast_GET_SIZE(list); i++) {
        PyObject *item = Py_NewRef(PySequence_Fast_GET_ITEM(list, i));
        simple = add_part(s, Py_None) && add_item(s, item);
        Py_DECREF(item);
    }
    simple = simple && i == size;
    UNLOCK_CONTAINER();
    return simple;
}

/* Add the list of an $in or a $nin. Plans differ for no item, one, a few and many. */
static bool add_set(query_shape *s, PyObject *list) {
    if (!add_value(s, PySequence_Tuple(list))) return false;
    PyObject *items = s->values[s->value_count - 1];
    Py_ssize_t size = PyTuple_GET_SIZE(items);
    bool has_none = false;
    for (Py_ssize_t i = 0; i < size; i++) {
        if (!is_plain(s, PyTuple_GET_ITEM(items, i))) {
            s->value_count--;
            Py_DECREF(items);
            return add_list(s, list);
        }
        has_none |= PyTuple_GET_ITEM(items, i) == Py_None;
    }
    s->item_count += (size_t)size;
    Py_ssize_t class = size < 2 ? size : size <= QUERY_SHORT_SET ? 2 : 3;
    return add_part(s, Py_Ellipsis) && add_part(s, Py_Ellipsis) &&
           add_count(s, 2 * class + has_none);
}

/* Add the value of a name that may be an operator. */
static bool add_argument(query_shape *s, PyObject *name, PyObject *argument) {
    if (!PyUnicode_CheckExact(name) || !add_part(s, name)) return false;
    if (s->in_expression) return add_item(s, argument);
    if (is_sequence(argument) && (is_named(name, "$in") || is_named(name, "$nin")))
        return add_set(s, argument);
    if (PyUnicode_CheckExact(argument) && is_named(name, "$regex")) return add_pattern(s, argument);
    s->in_expression = is_named(name, "$expr") || is_named(name, "$jsonSchema");
    bool simple = add_item(s, argument);
    s->in_expression = false;
    return simple;
}

/* Add an operator, or a condition within one. NaN is rejected, because it cannot be a bound. */
static bool add_operator(query_shape *s, PyObject *name, PyObject *argument) {
    if (PyFloat_CheckExact(argument) && PyFloat_AS_DOUBLE(argument) != PyFloat_AS_DOUBLE(argument))
        return false;
    return add_argument(s, name, argument);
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

static bool add_direction(query_shape *s, PyObject *path, PyObject *direction) {
    return PyUnicode_CheckExact(path) && PyLong_CheckExact(direction) && add_part(s, path) &&
           add_part(s, direction);
}

static bool add_sort_field(query_shape *s, PyObject *field) {
    if (PyUnicode_CheckExact(field)) return add_part(s, field);
    return PyTuple_CheckExact(field) && PyTuple_GET_SIZE(field) == 2 &&
           add_direction(s, PyTuple_GET_ITEM(field, 0), PyTuple_GET_ITEM(field, 1));
}

static bool add_sort(query_shape *s, PyObject *sort) {
    bool simple = true;
    if (sort == Py_None) return true;
    if (PyUnicode_CheckExact(sort)) return add_part(s, sort);
    if (PyDict_CheckExact(sort)) return add_entries(s, sort, add_direction);
    if (!is_sequence(sort)) return false;
    LOCK_CONTAINER(sort);
    for (Py_ssize_t i = 0; simple && i < PySequence_Fast_GET_SIZE(sort); i++)
        simple = add_sort_field(s, PySequence_Fast_GET_ITEM(sort, i));
    UNLOCK_CONTAINER();
    return simple;
}

bool query_shape_read(query_shape *s, PyObject *filter, PyObject *sort, uint64_t limit,
                      bool any_ties) {
    s->item_count = s->part_count = s->value_count = 0;
    s->in_expression = s->has_native = false;
    if (filter != Py_None && !PyDict_CheckExact(filter)) return false;
    return add_part(s, limit == UINT64_MAX ? Py_True : limit > QUERY_SMALL_LIMIT ? Py_None
                                                                                 : Py_False) &&
           (filter == Py_None || add_entries(s, filter, add_argument)) &&
           add_part(s, Py_None) && add_sort(s, sort) &&
           (!any_ties || sort == Py_None || add_part(s, Py_Ellipsis));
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

vel_status query_shape_keys(const void *shape, uint32_t position, vel_buffer *out) {
    PyObject *value = ((const query_shape *)shape)->values[position];
    if (!PyTuple_CheckExact(value))
        return pykey_append(value, false, SIZE_MAX, out) ? VEL_E_PYTHON : VEL_OK;
    for (Py_ssize_t i = 0; i < PyTuple_GET_SIZE(value); i++)
        if (pykey_append(PyTuple_GET_ITEM(value, i), false, SIZE_MAX, out)) return VEL_E_PYTHON;
    return VEL_OK;
}
