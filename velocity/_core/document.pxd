# A document holds a copy of its record and the name dictionary that decodes it. One is built for
# every read, so no field is set twice: it is allocated uninitialized, sized to its record, and its
# references are counted manually. Documents from a read of many ids share a block of copies
# (Records), because they are built while other threads wait for the GIL.
#
# Thread safety: a document is immutable, except that `fields` is set once, in its critical section.

cimport cython
from cpython.object cimport PyObject, PyTypeObject
from cpython.ref cimport Py_INCREF
from libc.stdint cimport int64_t, uint8_t, uint32_t
from libc.string cimport memcpy, memset

from velocity._core.core cimport (
    ID_SIZE_MAX, record_id, record_id_size, record_size, vel_align8, vel_buffer, vel_names,
)

DEF METADATA_COUNT = 5  # elements of Document._metadata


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
    """Return an id's UTF-8, which the str owns. Raises SchemaError for an invalid id."""
    if PyUnicode_CheckExact(id) and PyUnicode_IS_COMPACT_ASCII(id):
        size[0] = PyUnicode_GET_LENGTH(id)
        if 1 <= size[0] <= ID_SIZE_MAX:
            return <const char *>PyUnicode_DATA(id)
    return id_bytes_checked(id, size)


@cython.final
@cython.no_gc
cdef class Records:
    """Copies of records that were read together."""
    cdef object owner            # keeps the name dictionary alive
    cdef vel_buffer bytes        # malloc'ed; owned


cdef inline Records records_new(object owner, vel_buffer *bytes):
    """Takes ownership of the buffer's memory."""
    cdef Records records = Records.__new__(Records)
    records.owner = owner
    records.bytes = bytes[0]
    memset(bytes, 0, sizeof(vel_buffer))
    return records


@cython.final
@cython.no_gc
cdef class Document:
    # Keeps the name dictionary and _record alive. In a constructed document it is NULL, except in a
    # copy whose original's `fields` were modified: there it is a dict of the fields as read.
    cdef PyObject *_owner
    cdef PyObject *_id           # in a constructed document, else NULL
    cdef PyObject *_fields       # likewise; or `fields`, once accessed
    cdef PyObject *_part_of      # the collection's name if a projection has returned it, or NULL
    cdef vel_names *_names
    cdef const uint8_t *_record  # in _metadata or the owner's memory; NULL if constructed
    cdef uint32_t _body_at, _body_size  # without a record, _body_at is the staleness in ms
    # In a constructed document: created, modified, expires (ns), version, and the timestamp of the
    # revision if that is not `modified`; each 0 if unset. A document that owns its record stores
    # the record here instead; otherwise this is not allocated.
    cdef int64_t _metadata[METADATA_COUNT]


cdef inline object document_fields(Document d):
    """Return the fields that a write stores: `fields`, which the program may have modified."""
    return d.to_dict() if d._fields == NULL else <object>d._fields


cdef inline void document_mark_part(Document d, object collection) noexcept:
    """Requires a document that no other thread has yet."""
    if d._part_of == NULL:
        Py_INCREF(collection)
        d._part_of = <PyObject *>collection


cdef inline Py_ssize_t document_bytes(Document d) noexcept:
    return (<PyTypeObject *>Document).tp_basicsize + d._body_size


cdef inline object document_read_fields(Document d):
    """Return the dict behind the mapping interface of a constructed document."""
    return <object>(d._fields if d._owner == NULL else d._owner)


cdef inline Document document_begin(object owner, vel_names *names, const uint8_t *record,
                                    Py_ssize_t extra):
    cdef Document d = <Document>pyobject_steal(pyobject_new(
        <PyTypeObject *>Document, extra - 8 * METADATA_COUNT))
    Py_INCREF(owner)
    d._owner = <PyObject *>owner
    d._id = d._fields = d._part_of = NULL
    d._names = names
    d._record = record
    d._body_at = <uint32_t>(record_id(record) - record) + record_id_size(record)
    d._body_size = record_size(record) - d._body_at
    return d


cdef inline Document document_new(object owner, vel_names *names, const uint8_t *record):
    """Return a Document with a copy of the record."""
    cdef uint32_t size = record_size(record)
    cdef Document d = document_begin(owner, names, record, size)
    d._record = <const uint8_t *>memcpy(d._metadata, record, size)
    return d


cdef inline Document document_shared(Records records, vel_names *names, size_t at):
    """Return a Document that references the record at offset `at`."""
    return document_begin(records, names, records.bytes.data + at, 0)


cdef inline int document_new_many(object owner, vel_names *names, vel_buffer *records,
                                  list to) except -1:
    """Append a Document for each of the 8-byte-aligned records, and empty the buffer."""
    cdef size_t at = 0
    while at < records.size:
        to.append(document_new(owner, names, records.data + at))
        at += vel_align8(record_size(records.data + at))
    records.size = 0
    return 0
