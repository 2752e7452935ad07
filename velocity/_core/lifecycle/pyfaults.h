/* pyfaults.h: Python test hooks for the engine: fault injection, a file observer, small segments
 * and hash collisions.
 *
 * They are not in engine.pyx because applications never call them. The file observer is one Python
 * callable for the whole process. It is called with an attached thread state, on whichever thread
 * performs the file operation.
 *
 * Requires: an attached thread state. Threads: guarded by its own lock.
 */
#ifndef VEL_PYFAULTS_H
#define VEL_PYFAULTS_H

#include <Python.h>

/* Add fault_set, fault_clear, file_watch and the other test hooks to a module. Returns 0, or -1
 * with an exception set. */
int pyfaults_init(PyObject *module);

#endif
