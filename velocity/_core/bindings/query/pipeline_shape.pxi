# The shape of a pipeline, by which py/api/reads/aggregation.py finds it compiled, and the copying
# and measuring of its results. Included by engine.pyx.
#
# A shape is the pipeline as bytes, with its types and the order of its keys, but without its
# *parameters*. These are the values that compiling does not depend on:
#   - the filter of a $match. After the first stage, its names and types belong to the shape.
#   - the count of a $skip or a $limit.
#   - in the stages of COMPUTING, a scalar or "$$NOW" that is an operand of an operator of
#     PARAMETERIZED, or the value of a field of $set.

from datetime import date, timezone
from re import Pattern

cdef extern from "Python.h":
    const char *utf8_or_null "PyUnicode_AsUTF8AndSize"(object text, Py_ssize_t *size)
    void clear_error "PyErr_Clear"()

cdef extern from "python/pydecimal.h":
    ctypedef struct vel_decimal:
        pass
    bint pydecimal_check_exact(object value)
    int pydecimal_read(object value, vel_decimal *out) except -1

DEF SHAPE_BYTES_MAX = 8192
DEF SHAPE_DEPTH_MAX = 64
DEF SHAPE_VALUES_MAX = 100000  # bounds the walk of a value that has its parts many times

cdef enum shape_part:  # how a value enters the shape
    PART_EXACT
    PART_EXPRESSION    # exactly, except for the parameters in it
    PART_TYPES         # its containers and names, and the types of its scalars
    PART_NOTHING

cdef frozenset COMPUTING = frozenset(["$project", "$set", "$addFields", "$group"])
cdef frozenset PARAMETERIZED = frozenset([
    "$add", "$subtract", "$multiply", "$divide", "$eq", "$ne", "$lt", "$lte", "$gt", "$gte",
    "$cond", "$ifNull", "$in",
])
cdef object UTC = timezone.utc


@cython.final
cdef class _ShapeReader:
    """Its methods return False if the pipeline has no shape."""
    cdef uint8_t data[SHAPE_BYTES_MAX]
    cdef size_t size, visited
    cdef list values, places

    cdef bint put(self, char tag, const void *data, size_t size) noexcept:
        cdef uint32_t length = <uint32_t>size
        if self.size + 1 + sizeof(length) + size > SHAPE_BYTES_MAX:
            return False
        self.data[self.size] = <uint8_t>tag
        memcpy(self.data + self.size + 1, &length, sizeof(length))
        memcpy(self.data + self.size + 1 + sizeof(length), data, size)
        self.size += 1 + sizeof(length) + size
        return True

    cdef bint mark(self, char tag) noexcept:
        if self.size == SHAPE_BYTES_MAX:
            return False
        self.data[self.size] = <uint8_t>tag
        self.size += 1
        return True

    cdef bint text(self, object text) noexcept:
        cdef Py_ssize_t size
        cdef const char *data
        if type(text) is not str:
            return False
        data = utf8_or_null(text, &size)
        if data == NULL:
            clear_error()
            return False
        return self.put(c's', data, <size_t>size)

    cdef bint parameter(self, object container, object key, object value) except -1:
        self.values.append(value)
        if self.places is not None:
            self.places.append((container, key))
        return self.mark(c'?')

    cdef bint scalar(self, object value, shape_part part) except -1:
        cdef double real
        cdef int64_t integer
        kind = type(value)
        cdef size_t address = <size_t><PyObject *>kind
        if part == PART_TYPES or part == PART_NOTHING:
            if not (kind is str or kind is int or kind is float or kind is bool or value is None
                    or kind is datetime or kind is bytes or kind is Pattern
                    or kind is date or pydecimal_check_exact(value)):
                return False
            return part == PART_NOTHING or self.put(c't', &address, sizeof(address))
        if kind is str:  # the time would be compiled in
            return not (<str>value).startswith("$$NOW") and self.text(value)
        if kind is int:
            if not is_int64(value):
                return False
            integer = value
            return self.put(c'i', &integer, sizeof(integer))
        if kind is float:
            real = value
            return self.put(c'f', &real, sizeof(real))
        if kind is datetime:
            return type(value.tzinfo) is timezone and self.mark(c'd') and self.text(repr(value))
        if kind is bytes:
            return self.put(c'b', <const char *>value, <size_t>len(<bytes>value))
        if value is None:
            return self.mark(c'N')
        return kind is bool and self.mark(c'T' if value is True else c'F')

    cdef bint operand(self, object container, object key, object value, int depth) except -1:
        cdef Py_ssize_t size
        kind = type(value)
        if kind is str and value == "$$NOW":
            return self.mark(c'n') and self.parameter(container, key, value)
        if kind is str and not (<str>value).startswith("$"):
            if utf8_or_null(value, &size) == NULL:
                clear_error()
                return False
        elif not (kind is float or (kind is int and is_int64(value))
                  or (kind is datetime and value.tzinfo is UTC) or is_valid_native(value)):
            return self.value(value, PART_EXPRESSION, depth)
        return self.parameter(container, key, value)

    cdef bint value(self, object value, shape_part part, int depth,
                    bint has_operands=False) except -1:
        cdef Py_ssize_t at = 0
        kind = type(value)
        self.visited += 1
        if depth > SHAPE_DEPTH_MAX or self.visited > SHAPE_VALUES_MAX:
            return False
        if kind is dict:
            if part != PART_NOTHING and not self.mark(c'{'):
                return False
            for name, item in (<dict>value).items():
                if not (type(name) is str if part == PART_NOTHING else self.text(name)):
                    return False
                if not self.field(name, item, part, depth + 1):
                    return False
        elif kind is list or kind is tuple:
            if part != PART_NOTHING and not self.mark(c'['):
                return False
            for item in value:
                if not (self.operand(value, at, item, depth + 1) if has_operands
                        else self.value(item, part, depth + 1)):
                    return False
                at += 1
        else:
            return self.scalar(value, part)
        return part == PART_NOTHING or self.mark(c'}')

    cdef bint field(self, str name, object value, shape_part part, int depth) except -1:
        if part != PART_EXPRESSION:
            return self.value(value, part, depth)
        if name.endswith("$"):  # a positional projection depends on the values of the filter
            return False
        if name == "$literal" or name == "$elemMatch":
            return self.value(value, PART_EXACT, depth)
        return self.value(value, part, depth, name in PARAMETERIZED)

    cdef bint stage(self, dict stage, object name, object argument, bint first) except -1:
        if not self.text(name):
            return False
        if name == "$match" and type(argument) is dict:
            return self.parameter(stage, name, argument) and (
                self.value(argument, PART_NOTHING, 0) if first else self.filter(argument))
        if (name == "$limit" or name == "$skip") and type(argument) is int:
            return (is_int64(argument) and argument >= (name == "$limit")
                    and self.parameter(stage, name, argument))
        if (name == "$set" or name == "$addFields") and type(argument) is dict:
            return self.assignments(argument)
        return self.value(argument, PART_EXPRESSION if name in COMPUTING else PART_EXACT, 0)

    cdef bint filter(self, dict filter) except -1:
        for name, condition in filter.items():
            if not self.text(name) or not self.value(
                    condition, PART_EXACT if (<str>name).startswith("$") else PART_TYPES, 0):
                return False
        return self.mark(c'}')

    cdef bint assignments(self, dict fields) except -1:
        if not self.mark(c'{'):
            return False
        for name, value in fields.items():
            if not self.text(name) or not self.operand(fields, name, value, 0):
                return False
        return self.mark(c'}')


cdef inline bint is_int64(object number) except -1:
    return -INT64_MAX <= number <= INT64_MAX


cdef bint is_valid_native(object value) except -1:
    cdef vel_decimal unused
    if type(value) is datetime:
        return value.tzinfo is None
    return type(value) is date or (pydecimal_check_exact(value) and pydecimal_read(value, &unused))


def pipeline_shape(pipeline, list values not None, list places=None):
    """Return the shape of a pipeline. Append its parameters to `values`, and the container and the
    key of each to `places`. Return None if it is large or malformed, or has foreign values.
    """
    cdef _ShapeReader reader = _ShapeReader.__new__(_ShapeReader)
    cdef bint first = True
    reader.values, reader.places = values, places
    if type(pipeline) is not list and type(pipeline) is not tuple:
        return None
    for stage in pipeline:
        if type(stage) is not dict or len(<dict>stage) != 1:
            return None
        for name, argument in (<dict>stage).items():
            if not reader.stage(stage, name, argument, first):
                return None
        first = False
    return (<const char *>reader.data)[:reader.size]


cdef object copy_of(object value, object copy_other, int depth):
    kind = type(value)
    if kind is str or kind is int or kind is float or kind is bool or kind is datetime:
        return value
    if kind is dict and depth < SHAPE_DEPTH_MAX:
        return {name: copy_of(item, copy_other, depth + 1) for name, item in (<dict>value).items()}
    if kind is list and depth < SHAPE_DEPTH_MAX:
        check_limits()
        return [copy_of(item, copy_other, depth + 1) for item in <list>value]
    return None if value is None else copy_other(value, depth)


def unshared(copy_other, value):
    """Return a deep copy. `copy_other(value, depth)` copies what is rare or nested deeply."""
    return copy_of(value, copy_other, 0)


cpdef size_t decoded_size(value) except? 0:
    """Estimate the memory of a decoded value, in bytes."""
    cdef size_t size
    kind = type(value)
    if kind is dict:
        size = 120
        for name, item in (<dict>value).items():
            size += 32 + <size_t>len(name) + decoded_size(item)
    elif kind is list:
        size = 56
        for item in <list>value:
            size += 8 + decoded_size(item)
    else:
        size = 48 + <size_t>len(value) if kind is str or kind is bytes else 32
    return size
