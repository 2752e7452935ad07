/* pydict.h: iterates over an exact dict without a function call per entry.
 *
 * A dict whose keys are all str stores its entries in one array, in order. The interpreter's
 * internal header describes this array for the version being compiled for. Other dicts, and future
 * versions, use PyDict_Next (290 instructions instead of 60 for five fields).
 *
 * Requires: the GIL, or the dict's critical section.
 */
#ifndef VEL_PYDICT_H
#define VEL_PYDICT_H

#include <Python.h>

#include "base/base.h"

#if PY_VERSION_HEX < 0x03100000
#define PYDICT_LAYOUT_KNOWN 1
#ifndef Py_BUILD_CORE
#define Py_BUILD_CORE 1
#include "internal/pycore_dict.h"
#undef Py_BUILD_CORE
#else
#include "internal/pycore_dict.h"
#endif
#endif

/* On free-threaded builds, a container must be locked during iteration. */
#ifdef Py_GIL_DISABLED
#define LOCK_CONTAINER(object) Py_BEGIN_CRITICAL_SECTION(object)
#define UNLOCK_CONTAINER() Py_END_CRITICAL_SECTION()
#else
#define LOCK_CONTAINER(object) ((void)0)
#define UNLOCK_CONTAINER() ((void)0)
#endif

/* Whether the running interpreter has the compiled-in layout. Until pydict_check confirms it, dicts
 * are iterated with PyDict_Next. */
extern bool pydict_layout_holds;
/* Test the layout on a sample dict. Call it at import. Returns 0, or -1 with an exception. */
int pydict_check(void);

/* The location of a dict's entries. Refresh it after running any code that could change the
 * dict. */
typedef struct {
    PyObject *dict;
#ifdef PYDICT_LAYOUT_KNOWN
    const PyDictUnicodeEntry *entries;  /* NULL: use PyDict_Next */
    Py_ssize_t count;                   /* deleted ones included */
#endif
} pydict_view;

VEL_INLINE pydict_view pydict_view_of(PyObject *dict) {
    pydict_view view = {.dict = dict};
#ifdef PYDICT_LAYOUT_KNOWN
    const PyDictObject *d = (const PyDictObject *)dict;
    if (vel_likely(pydict_layout_holds && DK_IS_UNICODE(d->ma_keys) && !d->ma_values)) {
        view.entries = DK_UNICODE_ENTRIES(d->ma_keys);
        view.count = d->ma_keys->dk_nentries;
    }
#endif
    return view;
}

/* As PyDict_Next. The references are borrowed. */
VEL_INLINE int pydict_next(const pydict_view *view, Py_ssize_t *position, PyObject **key,
                           PyObject **value) {
#ifdef PYDICT_LAYOUT_KNOWN
    if (vel_likely(view->entries != NULL)) {
        Py_ssize_t at = *position;
        while (at < view->count && vel_unlikely(!view->entries[at].me_value)) at++;  /* deleted */
        if (at >= view->count) return 0;
        *position = at + 1;
        *key = view->entries[at].me_key;
        *value = view->entries[at].me_value;
        return 1;
    }
#endif
    /* These are copies, so that the caller's variables can stay in registers. */
    Py_ssize_t at = *position;
    PyObject *k = NULL, *v = NULL;
    int more = PyDict_Next(view->dict, &at, &k, &v);
    *position = at;
    *key = k;
    *value = v;
    return more;
}

/* The `fields` of the pair (id, fields) at index `at` of a list, or NULL if there is no such
 * pair. */
VEL_INLINE PyObject *pairs_fields(PyObject *pairs, Py_ssize_t at) {
    PyObject *pair = at < PyList_GET_SIZE(pairs) ? PyList_GET_ITEM(pairs, at) : NULL;
    if (!pair || !PyTuple_CheckExact(pair) || PyTuple_GET_SIZE(pair) != 2) return NULL;
    return PyTuple_GET_ITEM(pair, 1);
}

/* Prefetch the pairs after `at` in stages: the dict of the farthest, the entries of a nearer one,
 * and the values of the nearest. Each stage is a cache miss that depends on the previous one. Does
 * nothing on free-threaded builds, where it would have to lock the dicts. `pairs` must be a list
 * that is private to this thread. */
VEL_INLINE void pairs_prefetch(PyObject *pairs, Py_ssize_t at) {
#if defined(PYDICT_LAYOUT_KNOWN) && !defined(Py_GIL_DISABLED)
    PyObject *fields, *key, *value;
    if ((fields = pairs_fields(pairs, at + 6))) {
        __builtin_prefetch(fields);
        __builtin_prefetch(PyTuple_GET_ITEM(PyList_GET_ITEM(pairs, at + 6), 0));
    }
    if ((fields = pairs_fields(pairs, at + 4)) && PyDict_CheckExact(fields)) {
        __builtin_prefetch(((PyDictObject *)fields)->ma_keys);
        __builtin_prefetch((const char *)((PyDictObject *)fields)->ma_keys + 64);
    }
    if ((fields = pairs_fields(pairs, at + 2)) && PyDict_CheckExact(fields)) {
        pydict_view view = pydict_view_of(fields);
        for (Py_ssize_t position = 0; position < 8 && pydict_next(&view, &position, &key, &value);)
            __builtin_prefetch(value);
    }
#endif
}

#endif
