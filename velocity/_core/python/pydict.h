/* pydict.h: walks over an exact dict without a call for each entry.
 *
 * Since CPython 3.11 a dict whose keys are all str has its entries in one array, in order. The
 * interpreter's own header describes this array for the version that we compile for. Other dicts
 * and other versions are walked by PyDict_Next (five fields take 290 instructions instead of 60).
 *
 * Requires: the GIL, or the dict's critical section.
 */
#ifndef VEL_PYDICT_H
#define VEL_PYDICT_H

#include <Python.h>

#include "base/base.h"

#if PY_VERSION_HEX >= 0x030B0000 && PY_VERSION_HEX < 0x030F0000 && !defined(PYPY_VERSION)
#define PYDICT_LAYOUT_KNOWN 1
#undef _PyGC_FINALIZED  /* of 3.12's public header: its internal one has a function of this name */
#ifndef Py_BUILD_CORE
#define Py_BUILD_CORE 1
#include "internal/pycore_dict.h"
#undef Py_BUILD_CORE
#else
#include "internal/pycore_dict.h"
#endif
#endif

/* Without a GIL, other threads must be kept out of a container while we walk over it. */
#ifdef Py_GIL_DISABLED
#define LOCK_CONTAINER(object) Py_BEGIN_CRITICAL_SECTION(object)
#define UNLOCK_CONTAINER() Py_END_CRITICAL_SECTION()
#else
#define LOCK_CONTAINER(object) ((void)0)
#define UNLOCK_CONTAINER() ((void)0)
#endif

/* Whether this interpreter has the layout that we were compiled for. Dicts are walked by
 * PyDict_Next until pydict_check has found it so. */
extern bool pydict_layout_holds;
/* Try the layout on a dict. Call it at import. Returns 0, or -1 with an exception. */
int pydict_check(void);

/* Where the entries of a dict are. Look again after other code may have run: it can change the
 * dict. */
typedef struct {
    PyObject *dict;
#ifdef PYDICT_LAYOUT_KNOWN
    const PyDictUnicodeEntry *entries;  /* NULL: PyDict_Next knows */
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

/* The fields of the pair (id, fields) at a place of a list; NULL: there is something else, or
 * nothing. */
VEL_INLINE PyObject *pairs_fields(PyObject *pairs, Py_ssize_t at) {
    PyObject *pair = at < PyList_GET_SIZE(pairs) ? PyList_GET_ITEM(pairs, at) : NULL;
    if (!pair || !PyTuple_CheckExact(pair) || PyTuple_GET_SIZE(pair) != 2) return NULL;
    return PyTuple_GET_ITEM(pair, 1);
}

/* Fetch ahead what the pairs behind `at` consist of: of the farthest its dict, then the entries,
 * then the values. Each is a cache miss that waits for the one before. Without a GIL it would have
 * to lock the dicts, so it does nothing. pairs: a list that no other thread has. */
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
