/* pyfaults.c: see pyfaults.h. */
#include "lifecycle/pyfaults.h"

#include "checkpoint/checkpoint.h"
#include "db/engine.h"
#include "db/work.h"
#include "db/yield.h"
#include "log/faults.h"
#include "log/log.h"
#include "write/lock_free.h"

#include <pthread.h>

static const char *const POINTS[FAULT_POINTS] = {
    [FAULT_OPEN] = "open", [FAULT_READ] = "read", [FAULT_WRITE] = "write", [FAULT_SYNC] = "sync",
    [FAULT_ALLOCATE] = "allocate", [FAULT_TRUNCATE] = "truncate", [FAULT_RENAME] = "rename",
    [FAULT_REMOVE] = "remove", [FAULT_SYNC_DIRECTORY] = "sync_directory", [FAULT_MAP] = "map",
    [PAUSE_COMMIT] = "commit", [PAUSE_COMPACTION] = "compaction", [PAUSE_BATCH] = "batch",
    [PAUSE_LOCK_FREE] = "lock_free",
};
#define FILE_POINTS ((1u << PAUSE_COMMIT) - 1)

/* Returns FAULT_POINTS for an unknown name. */
static int point_named(const char *name) {
    int point = 0;
    while (point < FAULT_POINTS && strcmp(POINTS[point], name) != 0) point++;
    return point;
}

/* Never held across Python code. */
static pthread_mutex_t watcher_lock = PTHREAD_MUTEX_INITIALIZER;
static PyObject *watcher;                                        /* owned; NULL: none */
static uint32_t watched;                                         /* one bit per point */

static void call_watcher(const file_event *event) {
    PyGILState_STATE state = PyGILState_Ensure();
    pthread_mutex_lock(&watcher_lock);
    PyObject *callable = watched & 1u << event->point ? Py_XNewRef(watcher) : NULL;
    pthread_mutex_unlock(&watcher_lock);
    /* The file operation may occur while an exception is being raised. */
    PyObject *type, *value, *traceback;
    PyErr_Fetch(&type, &value, &traceback);
    if (callable) {
        PyObject *result =
            PyObject_CallFunction(callable, "sO&zOi", POINTS[event->point],
                                  PyUnicode_DecodeFSDefault, event->path, event->to,
                                  event->done ? Py_True : Py_False, event->sys_errno);
        if (!result) PyErr_WriteUnraisable(callable);
        Py_XDECREF(result);
        Py_DECREF(callable);
    }
    PyErr_Restore(type, value, traceback);
    PyGILState_Release(state);
}

static PyObject *watch(PyObject *module, PyObject *args) {
    PyObject *callable;
    const char *name = NULL;
    int with_files = 0;
    if (!PyArg_ParseTuple(args, "O|zp", &callable, &name, &with_files)) return NULL;
    if (name && point_named(name) == FAULT_POINTS)
        return PyErr_Format(PyExc_ValueError, "invalid point: %s", name);
    PyObject *with = callable == Py_None ? NULL : Py_NewRef(callable);
    pthread_mutex_lock(&watcher_lock);
    PyObject *before = watcher;
    watcher = with;
    watched = name ? 1u << point_named(name) : FILE_POINTS;
    if (with_files) watched |= FILE_POINTS;
    pthread_mutex_unlock(&watcher_lock);
    file_watch(with ? call_watcher : NULL);
    Py_XDECREF(before);
    Py_RETURN_NONE;
}

static PyObject *set_fault(PyObject *module, PyObject *args, PyObject *keywords) {
    static char *names[] = {"point", "after", "sys_errno", "once", "short", NULL};
    const char *name;
    long long after;
    int sys_errno, once = 0, is_short = 0;
    if (!PyArg_ParseTupleAndKeywords(args, keywords, "sLi|pp", names, &name, &after, &sys_errno,
                                     &once, &is_short))
        return NULL;
    int flags = (once ? FAULT_ONCE : 0) | (is_short ? FAULT_SHORT : 0);
    if (fault_set(point_named(name), after, sys_errno, flags) != VEL_OK)
        return PyErr_Format(PyExc_ValueError, "invalid fault: %s", name);
    Py_RETURN_NONE;
}

static PyObject *clear_faults(PyObject *module, PyObject *unused) {
    fault_clear();
    Py_RETURN_NONE;
}

static PyObject *set_segment_size(PyObject *module, PyObject *size) {
    unsigned long long bytes = PyLong_AsUnsignedLongLong(size);
    if (PyErr_Occurred()) return NULL;
    if (log_segment_size_set(bytes) != VEL_OK)
        return PyErr_Format(PyExc_ValueError, "invalid segment size %llu", bytes);
    Py_RETURN_NONE;
}

static PyObject *set_write_buffer_size(PyObject *module, PyObject *size) {
    unsigned long long bytes = PyLong_AsUnsignedLongLong(size);
    if (PyErr_Occurred()) return NULL;
    write_buffer_full_set(bytes);
    Py_RETURN_NONE;
}

static PyObject *set_yield_interval(PyObject *module, PyObject *interval) {
    unsigned long steps = PyLong_AsUnsignedLong(interval);
    if (PyErr_Occurred()) return NULL;
    yield_interval_set((uint32_t)steps);
    Py_RETURN_NONE;
}

static PyObject *set_lock_free_pauses(PyObject *module, PyObject *pauses) {
    lock_free_pauses_set(pauses == Py_True);
    Py_RETURN_NONE;
}

static PyObject *start_work_count(PyObject *module, PyObject *unused) {
    work_count_start();
    Py_RETURN_NONE;
}

static PyObject *get_work_examined(PyObject *module, PyObject *unused) {
    return PyLong_FromUnsignedLongLong(work_examined());
}

static PyObject *set_hash_mask(PyObject *module, PyObject *mask) {
    unsigned long long bits = PyLong_AsUnsignedLongLong(mask);
    if (PyErr_Occurred()) return NULL;
    engine_hash_mask_set(bits);
    Py_RETURN_NONE;
}

static PyObject *shift_clock(PyObject *module, PyObject *seconds) {
    long long ahead = PyLong_AsLongLong(seconds);
    if (PyErr_Occurred()) return NULL;
    clock_wall_shift(ahead * 1000000000);
    Py_RETURN_NONE;
}

static PyMethodDef METHODS[] = {
    {"fault_set", (PyCFunction)(void (*)(void))set_fault, METH_VARARGS | METH_KEYWORDS,
     "fault_set($module, point, after, sys_errno, once=False, short=False)\n--\n\n"
     "Inject a failure into a system call (log/faults.h lists the points)."},
    {"fault_clear", clear_faults, METH_NOARGS,
     "fault_clear($module)\n--\n\nRemove all injected faults."},
    {"file_watch", watch, METH_VARARGS,
     "file_watch($module, watcher, point=None, with_files=False, /)\n--\n\n"
     "Call watcher(point, path, to, done, sys_errno) before and after each file operation, or "
     "only at `point`, which may be a pause point. `with_files` selects both."},
    {"segment_size_set", set_segment_size, METH_O,
     "segment_size_set($module, size_min)\n--\n\n"
     "Set the minimum size of log segments. 0 restores the default."},
    {"write_buffer_size_set", set_write_buffer_size, METH_O,
     "write_buffer_size_set($module, size)\n--\n\n"
     "Flush the write buffer at this size in bytes. 0 restores the default."},
    {"yield_interval_set", set_yield_interval, METH_O,
     "yield_interval_set($module, steps)\n--\n\n"
     "Suspend large batches at the pause point `batch` after this many steps. 0: never."},
    {"lock_free_pauses_set", set_lock_free_pauses, METH_O,
     "lock_free_pauses_set($module, pauses)\n--\n\n"
     "Whether each step of a lock-free commit passes the pause point `lock_free`."},
    {"work_count_start", start_work_count, METH_NOARGS,
     "work_count_start($module)\n--\n\n"
     "Count the examined documents, and pool no buffers (db/work.h)."},
    {"work_examined", get_work_examined, METH_NOARGS,
     "work_examined($module)\n--\n\nReturn the number of documents examined so far."},
    {"clock_shift", shift_clock, METH_O,
     "clock_shift($module, seconds)\n--\n\n"
     "Shift the wall clock that engines read forward by this many seconds."},
    {"hash_mask_set", set_hash_mask, METH_O,
     "hash_mask_set($module, mask)\n--\n\n"
     "Engines opened from now on use only these bits of id hashes."},
    {NULL, NULL, 0, NULL},
};

int pyfaults_init(PyObject *module) { return PyModule_AddFunctions(module, METHODS); }
