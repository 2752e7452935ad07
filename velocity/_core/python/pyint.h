/* pyint.h: reads single-digit ints without a function call. Thread-safe: no state. */
#ifndef VEL_PYINT_H
#define VEL_PYINT_H

#include <Python.h>

#include "base/base.h"

/* Whether an exact int has one digit. int_compact_value then returns its value. */
VEL_INLINE bool int_is_compact(PyObject *value) {
    return PyUnstable_Long_IsCompact((PyLongObject *)value);
}
VEL_INLINE int64_t int_compact_value(PyObject *value) {
    return PyUnstable_Long_CompactValue((PyLongObject *)value);
}

#endif
