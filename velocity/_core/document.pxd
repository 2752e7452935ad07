# A document has a copy of its record, and the names by which to decode it. Made for every read, so
# nothing of it is set twice: allocated raw, with references counted by hand, and no larger than its
# record makes it. Documents that a call on many ids reads share a block of copies (Records): they
# are made while others wait for the GIL.
#
# Threads: a snapshot, changed by nobody; `fields` is made once, in the document's critical section.

cimport cython
from cpython.object cimport PyObject, PyTypeObject
from cpython.ref cimport Py_INCREF
from libc.stdint cimport int64_t, uint8_t, uint32_t
from libc.string cimport memcpy, memset

from velocity._core.core cimport (
    ID_SIZE_MAX, record_id, record_id_size, record_size, vel_align8, vel_buffer, vel_names,
)

DEF SAID = 4  # numbers


cdef extern from "python/pyobject.h":
    PyObject *pyobject_new(PyTypeObject *type, Py_ssize_t more)
    object pyobject_steal(PyObject *o)
    void pyobject_set_dealloc(PyTypeObject *type, void (*dealloc)(PyObject *) noexcept)
    void pyobject_set_mapping(PyTypeObject *type)


cdef extern from "Python.h":
    bint PyUnicode_CheckExact(object text)
    bint PyUnicode_IS_COMPACT_ASCII(object text)
    Py_ssize_t PyUnicode_GET_LENGTH(object text)
    void *PyUnicode_DATA(object text)
    void PyObject_Free(void *o)


cdef const char *id_bytes_checked(object id, Py_ssize_t *size) except NULL

cdef inline const char *id_bytes(object id, Py_ssize_t *size) except NULL:
    """An id's UTF-8, which the str itself keeps. Raises SchemaError for what cannot be an id."""
    if PyUnicode_CheckExact(id) and PyUnicode_IS_COMPACT_ASCII(id):
        size[0] = PyUnicode_GET_LENGTH(id)
        if 1 <= size[0] <= ID_SIZE_MAX:
            return <const char *>PyUnicode_DATA(id)
    return id_bytes_checked(id, size)


@cython.final
@cython.no_gc
cdef class Records:
    """Copies of records that were read together."""
    cdef object owner            # keeps the names alive
    cdef vel_buffer bytes        # malloc'ed; owned


cdef inline Records records_new(object owner, vel_buffer *bytes):
    """Takes the buffer's memory over."""
    cdef Records records = Records.__new__(Records)
    records.owner = owner
    records.bytes = bytes[0]
    memset(bytes, 0, sizeof(vel_buffer))
    return records


@cython.final
@cython.no_gc
cdef class Document:
    # Keeps the names and _record alive. Of a copy made by a program: a dict of what was read, when
    # the original's `fields` were changed since; else NULL.
    cdef PyObject *_owner
    cdef PyObject *_id           # when made by a program, else NULL
    cdef PyObject *_fields       # likewise; or `fields`, once asked for
    cdef vel_names *_names
    cdef const uint8_t *_record  # at _said, or the owner's; NULL when made by a program
    cdef uint32_t _body_at, _body_size  # without a record the first is its staleness, in ms
    # What is known of one made by a program: created, modified, expires (ns), version; 0: not said.
    # One with a record of its own has that here instead, and one whose owner has it, nothing.
    cdef int64_t _said[SAID]


cdef inline object document_fields(Document d):
    """What a write stores of a document: its `fields`, which the program may have changed."""
    return d.to_dict() if d._fields == NULL else <object>d._fields


cdef inline Py_ssize_t document_bytes(Document d) noexcept:
    return (<PyTypeObject *>Document).tp_basicsize + d._body_size


cdef inline object document_read_fields(Document d):
    """What a document made by a program shows as a mapping."""
    return <object>(d._fields if d._owner == NULL else d._owner)


cdef inline Document document_begin(object owner, vel_names *names, const uint8_t *record,
                                    Py_ssize_t extra):
    cdef Document d = <Document>pyobject_steal(pyobject_new(
        <PyTypeObject *>Document, extra - 8 * SAID))
    Py_INCREF(owner)
    d._owner = <PyObject *>owner
    d._id = d._fields = NULL
    d._names = names
    d._record = record
    d._body_at = <uint32_t>(record_id(record) - record) + record_id_size(record)
    d._body_size = record_size(record) - d._body_at
    return d


cdef inline Document document_new(object owner, vel_names *names, const uint8_t *record):
    """A Document with a copy of the record."""
    cdef uint32_t size = record_size(record)
    cdef Document d = document_begin(owner, names, record, size)
    d._record = <const uint8_t *>memcpy(d._said, record, size)
    return d


cdef inline Document document_shared(Records records, vel_names *names, size_t at):
    """A Document of the record at an offset."""
    return document_begin(records, names, records.bytes.data + at, 0)


cdef inline int document_new_many(object owner, vel_names *names, vel_buffer *records,
                                  list to) except -1:
    """Append a Document for each of the records, which are 8-aligned; the buffer is empty then."""
    cdef size_t at = 0
    while at < records.size:
        to.append(document_new(owner, names, records.data + at))
        at += vel_align8(record_size(records.data + at))
    records.size = 0
    return 0
