/* pyedit.h: encodes an update with operators as an edit program (value/edit.h).
 *
 * Requires: an attached thread state, and no lock of the core, as in pycodec.h.
 */
#ifndef VEL_PYEDIT_H
#define VEL_PYEDIT_H

#include <Python.h>

#include "value/edit.h"

/* Append the program of `update`, which may be any object, to *out. Returns 1; 0 if the update is
 * invalid or not covered; -1 with an exception such as KeyboardInterrupt. *out changes only with 1.
 * The names in the arguments are added to `names` in any case. */
int edits_encode(PyObject *update, vel_names *names, vel_buffer *out);

#endif
