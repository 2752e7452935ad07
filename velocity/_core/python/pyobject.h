/* pyobject.h: fast object allocation and deallocation, since every read creates an object.
 *
 * Requires an attached thread state.
 */
#ifndef VEL_PYOBJECT_H
#define VEL_PYOBJECT_H

#include <Python.h>

/* Allocate an object of the type's basic size plus `more` bytes; `more` may be negative. The memory
 * is not cleared. */
static inline PyObject *pyobject_new(PyTypeObject *type, Py_ssize_t more) {
    PyObject *o = (PyObject *)PyObject_Malloc((size_t)(type->tp_basicsize + more));
    return o ? PyObject_Init(o, type) : PyErr_NoMemory();
}
/* Pass a new reference to Cython without incrementing its count again. */
static inline PyObject *pyobject_steal(PyObject *o) { return o; }
/* Use this instead of __dealloc__. Cython would save and restore a pending exception around each
 * __dealloc__. */
static inline void pyobject_set_dealloc(PyTypeObject *type, destructor dealloc) {
    type->tp_dealloc = dealloc;
}
/* Make `match` treat the type's objects as mappings. Mapping.register does that only for classes
 * defined in Python. Call it before the type is used. */
static inline void pyobject_set_mapping(PyTypeObject *type) {
    type->tp_flags |= Py_TPFLAGS_MAPPING;
    PyType_Modified(type);
}
/* The current contextvars.Context, borrowed. NULL until the thread uses one. */
static inline void *pyobject_context(void) { return PyThreadState_Get()->context; }

#endif
