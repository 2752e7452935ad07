"""The loops that convert between instances of models and their stored form.

py/schema decides once for each class how it is converted, and builds these objects for it.
"""

cimport cython
from cpython.dict cimport PyDict_Update
from cpython.mapping cimport PyMapping_Check
from cpython.object cimport PyObject_Call

import datetime as _datetime
import decimal
import uuid
from collections.abc import Mapping
from types import GenericAlias

from velocity._core.engine import CollectionBase, check_write, simple_update_fields
from velocity._core.errors import SchemaError


cdef extern from "Python.h":
    int Py_EnterRecursiveCall(const char *where) except -1
    void Py_LeaveRecursiveCall()


cdef enum:
    CLASSES_MAX = 1024  # whose encoders are cached
    SHAPE_MAX = 128  # names and classes in one shape
    SHAPES_MAX = 256  # in one cache

ROOT = "root"
INVALID = (TypeError, ValueError, RecursionError)

cdef object datetime = _datetime.datetime
cdef object Decimal = decimal.Decimal
# The classes, other than those of documents, whose `==` is known to compare entire values.
cdef tuple COMPARABLE = (
    _datetime.date, _datetime.time, _datetime.timedelta, uuid.UUID, set, frozenset
)
cdef object MISSING = object()

include "bindings/instances/encoding.pxi"
include "bindings/instances/decoding.pxi"
include "bindings/instances/binding.pxi"
include "bindings/instances/shapes.pxi"
