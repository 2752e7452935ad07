# Frees large structures in steps, between which other threads can run. Included by limits.pyx.

cdef extern from "Python.h":
    """
    static int append_referent(PyObject *referent, void *list) {
        return PyList_Append((PyObject *)list, referent);
    }
    static int append_referents(PyObject *object, PyObject *list) {
        if (!PyObject_IS_GC(object)) return 0;
        return Py_TYPE(object)->tp_traverse(object, append_referent, list);
    }
    """
    int append_referents(object owner, list to) except -1

DEF FREED_AT_ONCE = 1024  # items of a container


cpdef release(container):
    cdef list doomed = []  # each is taken apart if nothing else refers to it
    cdef size_t done = 0
    while move_items(container, doomed):
        while doomed:
            item = doomed.pop()
            if Py_REFCNT(<PyObject *>item) == 1:
                if is_long(item):
                    doomed.append(item)
                    move_items(item, doomed)
                else:
                    append_referents(item, doomed)
            item = None
            done += 1
            offer_gil_at(done)


cdef inline bint is_long(object item) except -1:
    kind = type(item)
    return (kind is list or kind is dict or kind is set) and len(item) > FREED_AT_ONCE


cdef Py_ssize_t move_items(object container, list to) except -1:
    """Move some items of a list, dict or set, and return their number."""
    cdef Py_ssize_t count = min(len(container), FREED_AT_ONCE)
    if count:
        take = container.popitem if isinstance(container, dict) else container.pop
        for _ in range(count):
            to.append(take())
    return count


@cython.final
cdef class LongList(list):
    def __init__(self, items=()):
        for item in items:
            list.append(self, item)
            offer_gil_at(len(self))

    def __del__(self):
        if len(self) > FREED_AT_ONCE:
            release(self)


@cython.final
cdef class Releaser:
    cdef tuple containers

    def __cinit__(self, *containers):
        self.containers = containers

    def __del__(self):
        if any([is_long(each) for each in self.containers]):
            for each in self.containers:
                release(each)
