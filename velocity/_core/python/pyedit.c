/* pyedit.c: see pyedit.h. */
#include "python/pyedit.h"

#include "python/pycodec.h"
#include "python/pydecimal.h"
#include "python/pydict.h"
#include "python/pynames.h"

typedef struct {
    vel_names *names;
    vel_buffer *out;
    uint8_t op, count;
    int64_t keep, flip;  /* the masks of the current EDIT_BIT */
} compiler;

/* The operator with this name, or 0. */
static uint8_t operator_of(PyObject *name) {
    if (!PyUnicode_CheckExact(name) || !PyUnicode_IS_ASCII(name)) return 0;
    uint8_t op = edit_operator_named(PyUnicode_DATA(name), (size_t)PyUnicode_GET_LENGTH(name));
    if (op) return op;
    if (!PyUnicode_CompareWithASCIIString(name, "$bit")) return EDIT_BIT;
    return PyUnicode_CompareWithASCIIString(name, "$rename") ? 0 : EDIT_RENAME;
}

/* Call `add` for each item of an exact dict. These functions return false to decline, possibly with
 * an exception set. */
VEL_INLINE bool add_items(compiler *c, PyObject *dict,
                          bool (*add)(compiler *c, PyObject *key, PyObject *value)) {
    PyObject *key, *value;
    Py_ssize_t position = 0;
    bool added = true;
    if (!PyDict_CheckExact(dict)) return false;
    LOCK_CONTAINER(dict);
    while (added && PyDict_Next(dict, &position, &key, &value)) {
        /* Encoding may run code that changes the dict and drops its references. */
        Py_INCREF(key);
        Py_INCREF(value);
        added = add(c, key, value);
        Py_DECREF(value);
        Py_DECREF(key);
    }
    UNLOCK_CONTAINER();
    return added;
}

static bool add_bit_step(compiler *c, PyObject *name, PyObject *argument) {
    if (!PyUnicode_CheckExact(name) || !PyLong_CheckExact(argument)) return false;
    int64_t bits = PyLong_AsLongLong(argument);
    if (bits == -1 && PyErr_Occurred()) return false;
    if (!PyUnicode_CompareWithASCIIString(name, "and")) {
        c->keep &= bits;
        c->flip &= bits;
    } else if (!PyUnicode_CompareWithASCIIString(name, "or")) {
        c->keep &= ~bits;
        c->flip |= bits;
    } else if (!PyUnicode_CompareWithASCIIString(name, "xor")) {
        c->flip ^= bits;
    } else {
        return false;
    }
    return true;
}

/* Reduce the steps of $bit to two masks, and append them. */
static bool add_bit_masks(compiler *c, PyObject *steps) {
    c->keep = -1;
    c->flip = 0;
    if (!add_items(c, steps, add_bit_step) || !PyDict_Size(steps)) return false;
    PyObject *masks = Py_BuildValue("[LL]", (long long)c->keep, (long long)c->flip);
    bool added = masks && value_encode(masks, c->names, c->out) == 0;
    Py_XDECREF(masks);
    return added;
}

static bool add_edit(compiler *c, PyObject *path, PyObject *argument) {
    vel_buffer *out = c->out;
    size_t size;
    if (!PyUnicode_CheckExact(path) || c->count++ == EDITS_MAX) return false;
    bool calculates = c->op == EDIT_INC || c->op == EDIT_MUL;
    if (calculates && !PyLong_CheckExact(argument) && !PyFloat_CheckExact(argument) &&
        !pydecimal_check_exact(argument))
        return false;  /* a subclass may define its own arithmetic */
    const uint8_t *text = pynames_bytes(path, &size);
    if (!text || size > EDIT_PATH_SIZE_MAX || buffer_reserve(out, size + 8)) return false;
    uint8_t *p = out->data + out->size;
    *p++ = 0;
    p = varint_write(p, (uint32_t)size + 1);
    *p++ = c->op;
    bytes_copy(p, text, size);
    out->size = (size_t)(p + size - out->data);
    if (c->op == EDIT_BIT) return add_bit_masks(c, argument);
    return value_encode(argument, c->names, out) == 0;
}

static bool add_operator(compiler *c, PyObject *name, PyObject *paths) {
    return (c->op = operator_of(name)) && add_items(c, paths, add_edit);
}

int edits_encode(PyObject *update, vel_names *names, vel_buffer *out) {
    static_assert(EDITS_MAX < 0x80, "the count takes one byte");
    compiler c = {.names = names, .out = out};
    size_t start = out->size;
    if (buffer_reserve(out, 1)) return 0;
    out->size++;
    if (add_items(&c, update, add_operator) && c.op) {
        size_t size = out->size - start;
        out->data[start] = c.count;
        if (size <= BODY_SIZE_MAX && edits_covered(out->data + start, size)) return 1;
    }
    out->size = start;
    if (!PyErr_Occurred()) return 0;
    if (!PyErr_ExceptionMatches(PyExc_Exception)) return -1;
    PyErr_Clear();  /* the general path converts the value, or raises the error again */
    return 0;
}
