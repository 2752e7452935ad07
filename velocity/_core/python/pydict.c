/* pydict.c: see pydict.h. */
#include "python/pydict.h"

bool pydict_layout_holds;

/* Whether pydict_next yields the same entries as PyDict_Next for this dict. */
static bool layout_works(PyObject *dict) {
    Py_ssize_t at = 0, expected_at = 0;
    PyObject *key, *value, *expected_key, *expected_value;
    pydict_view view = pydict_view_of(dict);
    while (PyDict_Next(dict, &expected_at, &expected_key, &expected_value))
        if (!pydict_next(&view, &at, &key, &value) || key != expected_key ||
            value != expected_value)
            return false;
    return !pydict_next(&view, &at, &key, &value);
}

int pydict_check(void) {
    PyObject *dict = PyDict_New();
    int failed = dict ? 0 : -1;
    for (int i = 0; i < 12 && !failed; i++) {
        PyObject *name = PyUnicode_FromFormat("field %d", i), *value = PyLong_FromLong(1000 + i);
        failed = name && value ? PyDict_SetItem(dict, name, value) : -1;
        Py_XDECREF(name);
        Py_XDECREF(value);
    }
    if (!failed) failed = PyDict_DelItemString(dict, "field 3");
    pydict_layout_holds = !failed;
    if (!failed) pydict_layout_holds = layout_works(dict);
    Py_XDECREF(dict);
    return failed;
}
