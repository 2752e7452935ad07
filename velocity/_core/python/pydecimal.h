/* pydecimal.h: converts between decimal.Decimal and vel_decimal, whatever the thread's context.
 *
 * All functions require an attached thread state. They import the module on first use, so Python
 * code may run. Thread-safe.
 */
#ifndef VEL_PYDECIMAL_H
#define VEL_PYDECIMAL_H

#include <Python.h>

#include "value/decimal.h"

/* Whether the type is exactly Decimal, judging by its name. Runs no Python code. */
VEL_INLINE bool pydecimal_check_exact(PyObject *value) {
    return !strcmp(Py_TYPE(value)->tp_name, "decimal.Decimal");
}
/* Whether the value is an instance of Decimal: 1, 0, or -1 with an exception. */
int pydecimal_check(PyObject *value);
/* Returns 1, 0 if no document can hold the value, or -1 with an exception. Requires:
 * pydecimal_check. */
int pydecimal_read(PyObject *value, vel_decimal *out);
/* Returns a new reference, or NULL with an exception. */
PyObject *pydecimal_make(vel_decimal d);

#endif
