# The cache of py/api/typed/translations.py.


cdef bint add_shape(list shape, value) except -1:
    """Append a value's names and classes. Return False if it is too large, or a name is invalid."""
    if len(shape) > SHAPE_MAX:
        return False
    shape.append(type(value))
    if type(value) is datetime:
        shape.append(value.tzinfo is None)
    elif type(value) is dict:
        for name, item in (<dict>value).items():
            shape.append(name)
            if type(name) is not str or not add_shape(shape, item):
                return False
        shape.append(None)
    elif type(value) is list:
        last = None
        for item in <list>value:  # a run of primitives of one class counts as one
            if not (type(item) is last and is_primitive(item)) and not add_shape(shape, item):
                return False
            last = type(item)
        shape.append(None)
    return True


@cython.final
cdef class ByShape:
    """Caches a function of a dict, whose result depends only on the names and classes in it."""

    cdef object function
    cdef dict results

    def __init__(self, function):
        self.function, self.results = function, {}

    def __len__(self):
        return len(self.results)

    def convert(self, otherwise, value):
        return (self.get(value) or otherwise)(value)

    cpdef get(self, value):
        cdef list shape = []
        if type(value) is not dict or not add_shape(shape, value):
            return None
        key = tuple(shape)
        if (result := self.results.get(key, MISSING)) is MISSING:
            if len(self.results) >= SHAPES_MAX:
                self.results.clear()
            result = self.results[key] = self.function(value)
        return result
