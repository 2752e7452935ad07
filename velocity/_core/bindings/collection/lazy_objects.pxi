# Objects that stand for a document: their attributes come of it when they are first looked at, so
# that a program pays for what it reads. Included by document.pyx.
#
# Threads: what an attribute has become is in the object's __dict__, the first value of all. Values
# that nobody can change are made anew each time: that costs less than to keep them.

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
    """Base of Python classes whose objects may stand for a document: object_of makes those."""
    cdef Document _document    # None: it stands for none


def object_of(type cls not None, Document document not None):
    """An object of a class derived from OfDocument that stands for a document: its attributes are
    those that the class has as FromDocument."""
    if not PyType_IsSubtype(cls, OfDocument):
        raise TypeError(f"{cls.__name__} is not derived from OfDocument")
    return derived_of(cls, document)


cdef object derived_of(type cls, Document document):
    """object_of for a class that is known to be derived from OfDocument."""
    made = object_new(cls, ())
    (<OfDocument>made)._document = document
    return made


@cython.final
cdef class FromDocument:
    """Stands in a class for an attribute that an object takes from its document. The object's own
    value goes before it, so it is asked only for one that is not there yet."""
    cdef str _name
    cdef tuple _path           # None: `_make` has it of the whole document
    cdef object _make
    cdef bint _is_id
    cdef bint _is_another      # _make is a class whose object stands for the document, too

    def __init__(self, name, path, make=None):
        """path: of the field, such as "spec.args", or "_id", and make: what makes the value of one
        that the document holds as text, None: it is the value. path None: make has the value of the
        whole document; if it is a class derived from OfDocument, by object_of."""
        self._name = name
        # Interned, as the names of fields are, which are then found by their address.
        self._path = None if path is None else tuple([intern(part) for part in path.split(".")])
        self._make = make
        self._is_id = path == "_id"
        self._is_another = (
            path is None and isinstance(make, type) and issubclass(make, OfDocument))

    def __get__(self, holder, owner):
        cdef Document document
        if holder is None:
            return self
        document = (<OfDocument?>holder)._document
        if document is None:
            raise AttributeError(f"{owner.__name__!r} object has no {self._name!r} yet")
        value = self._value(document)
        if PyUnicode_CheckExact(value) or PyLong_CheckExact(value):
            return value
        return PyObject_GenericGetDict(holder, NULL).setdefault(self._name, value)

    cdef object _value(self, Document document):
        cdef PyObject *found
        if self._is_id:
            return id_of(document)
        if self._is_another:
            return derived_of(<type>self._make, document)
        if self._path is None:
            return self._make(document)
        found = value_at(document, self._path)
        if found == NULL:
            raise AttributeError(f"document {document.id!r} has no {'.'.join(self._path)!r}")
        value = pyobject_steal(found)
        if self._make is not None and type(value) is str:
            return self._make(value)
        return value


cdef PyObject *value_at(Document document, tuple path) except? NULL:
    """A new reference to the value that a path of fields leads to; NULL: there is none."""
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
