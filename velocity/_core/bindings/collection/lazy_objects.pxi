# Objects backed by a document. Attributes are decoded on first access, so a program pays only for
# those that it reads. Included by document.pyx.
#
# A decoded attribute is cached in the object's __dict__; if threads race, the first value wins.
# Strings and ints are decoded on each access, which is cheaper than caching them.

cdef extern from "Python.h":
    dict PyObject_GenericGetDict(object holder, void *context)
    bint PyLong_CheckExact(object value)
    bint PyType_IsSubtype(type cls, type base)

cdef extern from *:
    """
    /* An object as its class's __new__ makes it. */
    static inline PyObject *velocity_object_new(PyTypeObject *type, PyObject *arguments) {
        return type->tp_new(type, arguments, NULL);
    }
    """
    object object_new "velocity_object_new"(type cls, tuple arguments)


@cython.no_gc
@cython.auto_pickle(False)
cdef class OfDocument:
    """Base of Python classes whose instances may be backed by a document; see object_of."""
    cdef Document _document    # None if the object is not backed by one


def object_of(type cls not None, Document document not None):
    """Return an instance of `cls`, a subclass of OfDocument, whose FromDocument attributes are read
    from `document`.
    """
    if not PyType_IsSubtype(cls, OfDocument):
        raise TypeError(f"{cls.__name__} is not derived from OfDocument")
    return derived_of(cls, document)


cdef object derived_of(type cls, Document document):
    """Like object_of, without checking that `cls` is a subclass of OfDocument."""
    made = object_new(cls, ())
    (<OfDocument>made)._document = document
    return made


@cython.final
cdef class FromDocument:
    """A non-data descriptor for an attribute that is read from the object's document. A value in
    the object's __dict__ takes precedence.
    """
    cdef str _name
    cdef tuple _path           # None: `_make` computes the value from the entire document
    cdef object _make
    cdef bint _is_id
    cdef bint _is_nested       # `_make` is a class backed by the same document

    def __init__(self, name, path, make=None):
        """`path` is the field's path, such as "spec.args" or "_id", and `make`, if given, converts
        a value stored as a string. If `path` is None, `make` computes the value from the entire
        document; a subclass of OfDocument is instantiated with object_of.
        """
        self._name = name
        # Interned like field names, so that lookups can compare addresses.
        self._path = None if path is None else tuple([intern(part) for part in path.split(".")])
        self._make = make
        self._is_id = path == "_id"
        self._is_nested = (
            path is None and isinstance(make, type) and issubclass(make, OfDocument))

    def __get__(self, holder, owner):
        cdef Document document
        if holder is None:
            return self
        document = (<OfDocument?>holder)._document
        if document is None:
            raise AttributeError(f"{owner.__name__!r} object has no attribute {self._name!r} yet")
        value = self._value(document)
        if PyUnicode_CheckExact(value) or PyLong_CheckExact(value):
            return value
        return PyObject_GenericGetDict(holder, NULL).setdefault(self._name, value)

    cdef object _value(self, Document document):
        cdef PyObject *found
        if self._is_id:
            return id_of(document)
        if self._is_nested:
            return derived_of(<type>self._make, document)
        if self._path is None:
            return self._make(document)
        found = value_at(document, self._path)
        if found == NULL:
            raise AttributeError(f"document {document.id!r} has no field {'.'.join(self._path)!r}")
        value = pyobject_steal(found)
        if self._make is not None and type(value) is str:
            return self._make(value)
        return value


cdef PyObject *value_at(Document document, tuple path) except? NULL:
    """Return a new reference to the value at a path of fields, or NULL if there is none."""
    if document._record != NULL:
        return body_decode_path(document._record + document._body_at, document._body_size,
                                document._names, <PyObject *>path)
    value = document_read_fields(document)
    for name in path:
        if type(value) is not dict or name not in <dict>value:
            return NULL
        value = (<dict>value)[name]
    Py_INCREF(value)
    return <PyObject *>value
