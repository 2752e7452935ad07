/* pyshape.h: fast dict creation for objects that have the same fields in the same order.
 *
 * Inserting the keys dominates the cost of decoding a small object. A shape therefore keeps a
 * template dict with the names of one sequence of field numbers. CPython copies this dict with one
 * memcpy, and the values are stored directly into the slots of the copy. The slot layout is not
 * public. Each shape finds it by searching the dict's keys object for known values, and verifies it
 * on a copy. If anything is unexpected, and on free-threaded builds, there is no shape and dicts
 * are built through the public API.
 *
 * All functions require the GIL.
 */
#ifndef VEL_PYSHAPE_H
#define VEL_PYSHAPE_H

#include <Python.h>

#include "value/names.h"

#define SHAPE_FIELDS_MAX 16

/* A new dict from a shape. Its values are None at first. */
typedef struct {
    PyObject *dict;
    uint8_t *slot;   /* of the first value */
    size_t stride;   /* bytes from slot to slot */
} vel_shaped;

/* Create a dict with the names of `numbers`, in this order. count is 1 to SHAPE_FIELDS_MAX, and
 * each number is at most names_count. Returns 1, 0 if there is no shape (yet), or -1 with an
 * exception. */
int shape_copy(vel_names *names, const uint32_t *numbers, uint32_t count, vel_shaped *out);

/* Set the next value and steal the reference. Set every slot once, in order. */
VEL_INLINE void shaped_set(vel_shaped *s, PyObject *value) {
    PyObject *none;
    memcpy(&none, s->slot, sizeof none);
    memcpy(s->slot, &value, sizeof value);
    s->slot += s->stride;
    Py_DECREF(none);
    /* The garbage collector must track a dict as soon as it holds a container. */
    if (PyType_IS_GC(Py_TYPE(value)) && !PyObject_GC_IsTracked(s->dict))
        PyObject_GC_Track(s->dict);
}

#endif
