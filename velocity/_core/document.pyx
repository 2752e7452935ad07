"""Documents as returned by reads: a record's bytes, with fields decoded on access."""

cimport cython
from cpython.object cimport PyObject, PyTypeObject
from cpython.ref cimport Py_DECREF, Py_INCREF, Py_XDECREF
from libc.math cimport ceil
from libc.stdint cimport UINT32_MAX, int64_t, uint64_t

from velocity._core.core cimport *

from collections.abc import Mapping
from sys import intern

from velocity._core.arguments import as_object
from velocity._core.errors import SchemaError
from velocity._core.usage import Absent, present_names

pycodec_init(SchemaError)
pykey_init()


cdef extern from "value/value_key.h" nogil:
    enum:
        KEY_EMPTY_LIST, KEY_NULL, KEY_NUMBER_BELOW, KEY_NUMBER_ABOVE, KEY_STRING, KEY_BYTES
        KEY_FALSE, KEY_TRUE, KEY_TIME, KEY_NAIVE

cdef extern from "python/pycodec.h":
    Py_ssize_t body_count_fields(const uint8_t *body, size_t size) except -1

cdef extern from "Python.h":
    const char *PyUnicode_AsUTF8AndSize(object text, Py_ssize_t *size) except NULL
    object PyUnicode_DecodeUTF8(const char *bytes, Py_ssize_t size, const char *errors)


def order_key(value, descending=False):
    """Return bytes that sort as values do, across types. Equal values have equal keys.

    Concatenated keys sort by the first value, then the next.
    Raises SchemaError for a value that a document cannot hold.
    """
    return pykey_bytes(value, descending)


# The range of first key bytes of each class of comparable types. Comparisons stay within a class.
# NaN is in none: it is neither below nor above any number.
KEY_CLASSES = tuple((bytes([first]), bytes([last + 1])) for first, last in (
    (KEY_NULL, KEY_NULL), (KEY_NUMBER_BELOW, KEY_NUMBER_ABOVE), (KEY_STRING, KEY_STRING),
    (KEY_BYTES, KEY_BYTES), (KEY_FALSE, KEY_TRUE), (KEY_TIME, KEY_TIME), (KEY_NAIVE, KEY_NAIVE)))
EMPTY_LIST_KEY = bytes([KEY_EMPTY_LIST])  # only in sorts, where it precedes null


cpdef str revision_of(uint64_t stamp, uint64_t version):
    """Return the revision for a commit timestamp and a version, or None without a timestamp.

    The version distinguishes the writes of one batch in a cluster, which share their timestamp.
    """
    return f"{stamp:x}-{version:x}" if stamp else None


def revision_parts(revision):
    """Invert `revision_of`. Raises SchemaError for any other value."""
    cdef int64_t stamp
    cdef uint64_t version
    if isinstance(revision, str):
        first, _, second = revision.partition("-")
        try:
            stamp, version = int(first, 16), int(second, 16)
        except (ValueError, OverflowError):
            pass
        else:
            if revision_of(stamp, version) == revision:
                return stamp, version
    raise SchemaError(f"expected_revision must be the revision of a document, got {revision!r:.80}",
                      remedy="Pass Document.revision unchanged")


cdef const char *id_bytes_checked(object id, Py_ssize_t *size) except NULL:
    cdef const char *bytes
    if not isinstance(id, str):
        remedy = ("Use add(fields) to generate an id, or find_one, update_where or delete_where "
                  "to select by filter")
        raise SchemaError(f"id must be a string, got {id!r:.80} ({type(id).__name__})",
                          remedy=remedy if isinstance(id, dict) else None)
    try:
        bytes = PyUnicode_AsUTF8AndSize(id, size)
    except UnicodeEncodeError:
        raise SchemaError(f"id must be valid Unicode, got {id!r:.80}") from None
    if size[0] < 1 or size[0] > ID_SIZE_MAX:
        raise SchemaError(f"id must be 1 to {ID_SIZE_MAX} bytes of UTF-8, got {size[0]} bytes")
    return bytes


cdef object id_of(Document d):
    if d._record == NULL:
        return <object>d._id
    return PyUnicode_DecodeUTF8(<const char *>record_id(d._record), record_id_size(d._record), NULL)


cdef int64_t time_ns_of(Document d, int which) noexcept:
    """Return the time `which` (0 created, 1 modified, 2 expires), or 0 if it is unset."""
    cdef vel_record r
    if d._record == NULL:
        return d._metadata[which]
    record_read(d._record, &r)
    return r.created if which == 0 else r.modified if which == 1 else r.expiry


cdef int64_t revision_stamp_of(Document d) noexcept:
    return d._metadata[4] if d._record == NULL and d._metadata[4] else time_ns_of(d, 1)


cdef object time_of(Document d, int which):
    cdef int64_t ns = time_ns_of(d, which)
    return time_decode_ns(ns) if ns else None


cdef PyObject *field_of(Document d, object name) except? NULL:
    """Return a new reference to a field's value, or NULL if it is absent. A sentinel object would
    make threads contend on its reference count.
    """
    if d._record == NULL:
        fields = <dict>document_read_fields(d)
        if name not in fields:
            return NULL
        value = fields[name]
        Py_INCREF(value)
        return <PyObject *>value
    if not isinstance(name, str):
        return NULL
    return body_decode_field(d._record + d._body_at, d._body_size, d._names, <PyObject *>name)


cdef dict with_id(Document d, object name):
    if not isinstance(name, str):
        raise SchemaError(f"id_field must be a string, got {type(name).__name__}")
    id = id_of(d)
    fields = {name: id, **d.to_dict()}
    if fields[name] != id:
        raise SchemaError(f"document {id!r} has a field {name!r} that is not its id. Pass another "
                          "name as id_field")
    return fields


_TO_MODIFY = ("collection.update(document.id, changes) to change the stored document, or "
             "document.to_dict() for a dict that you can modify")


class _MistakenName(str):
    """A name that is mistaken for a field. KeyError shows its repr, which has the remedy."""

    def __repr__(self):
        name = str(self)
        if "." in name:
            steps = "".join([f"[{step!r}]" for step in name.split(".")])
            return f"{name!r}. A document does not resolve paths. Use document{steps}"
        return (f"{name!r}. The id is not a field. Use document.id, or "
                f"document.to_dict(id_field={name!r}) for a dict that includes it")


cdef object missing_field(object name):
    is_mistaken = type(name) is str and (name in ("_id", "id") or "." in name)
    return KeyError(_MistakenName(name) if is_mistaken else name)


cdef object not_supported(str operation):
    return TypeError(f"'Document' object does not support {operation}. Use {_TO_MODIFY}")


@cython.final
@cython.no_gc
cdef class Records:
    def __dealloc__(self):
        buffer_free(&self.bytes)


@cython.final
@cython.no_gc
cdef class Document:
    """A snapshot of one document, and a read-only mapping of its fields.

    Reads return documents. Later writes do not change them, and fields are decoded on access. You
    can also construct one to pass to `insert` or `put`. A document equals a dict with the same
    fields, and another document with the same id and fields.

    The id is `document.id`, and not a field. `to_dict` returns a dict to modify or to serialize.

    Args:
        id: The document's id, 1 to 1024 bytes of UTF-8.
        fields: The document's fields.

    Raises:
        SchemaError: The id is invalid, or `fields` is not a mapping.
    """

    def __cinit__(self):
        """Runs only for documents that a program constructs; document_new bypasses it."""
        fields = {}
        Py_INCREF("")
        Py_INCREF(fields)
        self._id = <PyObject *>""
        self._fields = <PyObject *>fields

    def __init__(self, id, fields):
        if self._record != NULL:
            raise TypeError("cannot reinitialize a document that was read from a database")
        cdef Py_ssize_t size
        id_bytes(id, &size)
        fields = dict(as_object("fields", fields))
        Py_INCREF(id)
        Py_INCREF(fields)
        cdef PyObject *old_id = self._id
        cdef PyObject *old_fields = self._fields
        self._id = <PyObject *>id
        self._fields = <PyObject *>fields
        Py_XDECREF(old_id)
        Py_XDECREF(old_fields)

    @property
    def id(self):
        """The document's id, unique within its collection."""
        return id_of(self)

    @property
    def version(self):
        """The version number: 1 after the insert, incremented by each write.

        It is 0 if the document was not read from a database. A copy has the version, revision and
        times of its original.
        """
        return record_version(self._record) if self._record != NULL else self._metadata[3]

    @property
    def revision(self):
        """An opaque string that identifies this state of the document, for `expected_revision`.

        Every write changes it. Unlike `version`, it is not reused after the document is deleted or
        expires. Compare it only for equality. It is `None` if the document was not read from a
        database, or if its transaction has not committed yet.
        """
        return revision_of(revision_stamp_of(self), self.version)

    @property
    def _revision_stamp(self):
        return revision_stamp_of(self)

    def _as_revision(self, stamp):
        """Set the timestamp of a constructed document's revision, and return the document."""
        self._metadata[4] = 0 if stamp == self._metadata[1] else stamp
        return self

    def _as_version(self, version):
        """Set the version that a constructed document will have, and return the document."""
        self._metadata[3] = version
        return self

    @property
    def created(self):
        """The time of insertion in UTC, or `None` if not read from a database."""
        return time_of(self, 0)

    @property
    def modified(self):
        """The time this version was written in UTC, or `None` if not read from a database."""
        return time_of(self, 1)

    @property
    def expires(self):
        """The expiry time in UTC, or `None` if the document never expires."""
        return time_of(self, 2)

    @property
    def staleness(self):
        """The replication lag in seconds of the node that served the read.

        It is 0.0 unless the read used a weaker consistency level than the collection's.
        """
        return self._body_at / 1000.0 if self._record == NULL else 0.0

    @property
    def _stamp(self):
        return time_ns_of(self, 1)  # also valid for a copy

    @property
    def _times(self):
        """The creation, modification and expiry times, in ns since the Unix epoch."""
        return [time_ns_of(self, which) for which in range(3)]

    @property
    def fields(self):
        """The fields as a mutable dict, created on first access and then reused.

        Modifying it changes neither the database nor `document[name]`. To store the changes, pass
        the document to a write such as `put`.
        """
        with cython.critical_section(self):
            if self._fields != NULL:
                return <object>self._fields
        fields = self.to_dict()
        with cython.critical_section(self):
            if self._fields == NULL:  # another thread or a finalizer may have set it
                Py_INCREF(fields)
                self._fields = <PyObject *>fields
            return <object>self._fields

    def to_dict(self, id_field=None):
        """Return a new dict of all fields.

        Args:
            id_field: Also include the document's id under this name, as the first key.

        Raises:
            SchemaError: The document has a field named `id_field`, with another value.
        """
        if id_field is not None:
            return with_id(self, id_field)
        if self._record == NULL:
            return dict(document_read_fields(self))
        return body_decode(self._record + self._body_at, self._body_size, self._names)

    def get(self, name, default=None):
        """Return the value of a field, or `default` if the document does not have it.

        Args:
            name: The name of a top-level field.
            default: The value to return if the field is missing.
        """
        cdef PyObject *value = field_of(self, name)
        return default if value == NULL else pyobject_steal(value)

    def __getitem__(self, name):
        cdef PyObject *value = field_of(self, name)
        if value == NULL:
            raise missing_field(name)
        return pyobject_steal(value)

    def __setitem__(self, name, value):
        raise not_supported("item assignment")

    def __delitem__(self, name):
        raise not_supported("item deletion")

    def __ior__(self, other):
        raise not_supported("|=")

    clear = Absent("clear", _TO_MODIFY)
    copy = Absent("copy", "document.to_dict()")
    pop = Absent("pop", _TO_MODIFY)
    popitem = Absent("popitem", _TO_MODIFY)
    setdefault = Absent("setdefault", _TO_MODIFY)
    update = Absent("update", _TO_MODIFY)

    def __dir__(self):
        return present_names(self)

    def __contains__(self, name):
        if self._record == NULL:
            return name in document_read_fields(self)
        return isinstance(name, str) and bool(
            body_has_field(self._record + self._body_at, self._body_size, self._names, name))

    def keys(self):
        """Return a list of the field names, in order."""
        if self._record == NULL:
            return list(document_read_fields(self))
        return body_decode_names(self._record + self._body_at, self._body_size, self._names)

    def values(self):
        """Return a list of the field values, in order."""
        return list(self.to_dict().values())

    def items(self):
        """Return a list of the `(name, value)` pairs, in order."""
        return list(self.to_dict().items())

    def __iter__(self):
        return iter(self.keys())

    def __len__(self):
        if self._record == NULL:
            return len(document_read_fields(self))
        return body_count_fields(self._record + self._body_at, self._body_size)

    def __eq__(self, other):
        if isinstance(other, Document):
            return self.id == other.id and self.to_dict() == other.to_dict()
        if isinstance(other, dict):
            return self.to_dict() == other
        return NotImplemented

    __hash__ = None

    def __copy__(self):
        return self

    def __sizeof__(self):
        return document_bytes(self)

    def __reduce__(self):
        read, own, times = self.to_dict(), document_fields(self), self._times
        if self._record == NULL and self._metadata[4]:
            times.append(self._metadata[4])  # earlier releases read three, and no more arguments
        part = () if self._part_of == NULL else (0, <object>self._part_of)
        return _copied, (self.id, own, self.version, times, None if read == own else read, *part)

    def __repr__(self):
        return f"Document({self.id!r}, {self.to_dict()!r}, version={self.version})"

    def _ipython_key_completions_(self):
        return list(self)


def _copied(id, fields, version, times, read=None, double staleness=0, part_of=None):
    """Rebuild a pickled or copied document as a constructed one with its version and times.

    A fourth time is that of `_as_revision`. `read` holds the fields as read, for the mapping
    interface, if `fields` was modified.
    """
    cdef Document d = Document(id, fields)
    cdef int which
    for which in range(3):
        d._metadata[which] = times[which]
    d._metadata[3] = version
    d._metadata[4] = times[3] if len(times) > 3 else 0
    d._body_at = <uint32_t>min(ceil(1000 * max(staleness, 0.0)), <double>UINT32_MAX)
    if read is not None:
        Py_INCREF(read)
        d._owner = <PyObject *>read
    if part_of is not None:
        document_mark_part(d, part_of)
    return d


cdef void document_free(PyObject *o) noexcept:
    Py_XDECREF((<Document>o)._owner)
    Py_XDECREF((<Document>o)._id)
    Py_XDECREF((<Document>o)._fields)
    Py_XDECREF((<Document>o)._part_of)
    PyObject_Free(o)


pyobject_set_dealloc(<PyTypeObject *>Document, document_free)
pyobject_set_mapping(<PyTypeObject *>Document)
Mapping.register(Document)

include "bindings/collection/lazy_objects.pxi"
