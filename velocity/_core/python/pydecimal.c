/* pydecimal.c: see pydecimal.h. The module has no C API, so values pass through their text. */
#include "python/pydecimal.h"

#include "value/decimal_text.h"

/* A borrowed reference, or NULL with an exception. */
static PyTypeObject *decimal_type(void) {
    static PyObject *cached;  /* never released */
    PyObject *type = atomic_get_acquire(&cached);
    if (vel_likely(type)) return (PyTypeObject *)type;
    PyObject *module = PyImport_ImportModule("decimal");
    type = module ? PyObject_GetAttrString(module, "Decimal") : NULL;
    Py_XDECREF(module);
    if (type && !PyType_Check(type)) {
        Py_CLEAR(type);
        PyErr_SetString(PyExc_TypeError, "decimal.Decimal must be a class");
    }
    if (type) atomic_set_release(&cached, type);
    return (PyTypeObject *)type;
}

int pydecimal_check(PyObject *value) {
    PyTypeObject *type = decimal_type();
    return type ? PyObject_TypeCheck(value, type) : -1;
}

int pydecimal_read(PyObject *value, vel_decimal *out) {
    Py_ssize_t size;
    PyTypeObject *type = decimal_type();
    PyObject *text = type ? type->tp_str(value) : NULL;  /* a subclass may format differently */
    const char *bytes = text ? PyUnicode_AsUTF8AndSize(text, &size) : NULL;
    int valid = bytes ? decimal_parse((const uint8_t *)bytes, (size_t)size, out) : -1;
    Py_XDECREF(text);
    return valid;
}

PyObject *pydecimal_make(vel_decimal d) {
    char bytes[DECIMAL_TEXT_MAX], *end = decimal_format(bytes, d);
    PyTypeObject *type = decimal_type();
    PyObject *text = type ? PyUnicode_FromStringAndSize(bytes, end - bytes) : NULL;
    PyObject *made = text ? PyObject_CallOneArg((PyObject *)type, text) : NULL;
    Py_XDECREF(text);
    return made;
}
