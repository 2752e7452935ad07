# Converts values to their stored form, with one encoder for each class.


@cython.final
cdef class Origin:
    """Stands for the JSON form of a value, and of all its parts."""


cdef Origin foreign = Origin(), infer = Origin()
FOREIGN, INFER = foreign, infer


@cython.final
cdef class Attributes:
    """The encoder of a class whose fields are attributes."""

    cdef tuple fields, attributes
    cdef dict blank  # has all names, so that a copy need not grow
    cdef object unset

    def __init__(self, dict attributes not None, dict constants=None, unset=MISSING):
        self.fields, self.unset = tuple(attributes.items()), unset
        self.attributes = tuple(attributes.values())
        self.blank = (constants or {}) | attributes


cdef inline bint is_primitive(value) noexcept:
    return (type(value) is str or type(value) is int or type(value) is float or value is None
            or type(value) is bool or type(value) is bytes)


cdef inline object json_of_field(json, name):
    if type(json) is Origin:
        return json
    return json.get(name, infer) if isinstance(json, dict) else infer


cdef class Encoder:
    """Copies lists and objects, and passes other values to the encoder of their class."""

    cdef dict encoders
    cdef public object default

    def __cinit__(self):
        self.encoders = {}

    def encode(self, value, json=foreign):
        return self.value(value, json)

    def is_same(self, a, b):
        return self.same(a, b, ())

    @cython.final
    cdef inline bint same(self, a, b, tuple ignored) except -1:
        """Whether two values have equal parts of equal classes, apart from some attributes."""
        return a is b or self.same_parts(a, b, ignored)

    @cython.final
    cdef bint same_parts(self, a, b, tuple ignored) except -1:
        if type(a) is not type(b):
            return type(a) in (int, float) and type(b) in (int, float) and a == b
        if is_primitive(a):
            return a == b
        Py_EnterRecursiveCall(" in a nested value")
        try:
            if type(a) is list or type(a) is tuple:
                return self.same_items(a, b)
            if type(a) is dict:
                return self.same_fields(<dict>a, <dict>b, ignored)
            if type(layout := self.encoders.get(type(a))) is Attributes:
                return self.same_attributes(<Attributes>layout, a, b, ignored)
            if (extras := getattr(a, "__pydantic_extra__", MISSING)) is not MISSING:
                return (self.same_fields(a.__dict__, b.__dict__, ignored)
                        and self.same(extras, b.__pydantic_extra__, ()))
            if type(a) is Decimal:
                return str(a) == str(b)
            return isinstance(a, COMPARABLE) and a == b
        finally:
            Py_LeaveRecursiveCall()

    @cython.final
    cdef bint same_items(self, a, b) except -1:
        cdef Py_ssize_t at
        if len(a) != len(b):
            return False
        for at in range(len(a)):
            if not self.same(a[at], b[at], ()):
                return False
        return True

    @cython.final
    cdef bint same_fields(self, dict a, dict b, tuple ignored) except -1:
        for name, item in b.items():
            if not self.same(a.get(name, MISSING), item, ()) and name not in ignored:
                return False
        return len(a) == len(b)

    @cython.final
    cdef bint same_attributes(self, Attributes layout, a, b, tuple ignored) except -1:
        for name in layout.attributes:
            if not self.same(getattr(a, name), getattr(b, name), ()) and name not in ignored:
                return False
        return True

    @cython.final
    cdef inline object value(self, value, json):
        return value if is_primitive(value) else self.compound(value, json)

    @cython.final
    cdef object compound(self, value, json):
        if type(value) is datetime and value.tzinfo is not None:
            return value
        Py_EnterRecursiveCall(" in a nested value")
        try:
            if type(value) is dict:
                return self.mapping(<dict>value, json)
            if type(value) is list or type(value) is tuple:
                return self.sequence(value, json)
            if (encoder := self.encoders.get(type(value))) is None:
                encoder = self._encoder_of(value)
                if len(self.encoders) >= CLASSES_MAX:
                    self.encoders.clear()
                if value.__class__ is type(value):  # a proxy can stand for any class
                    self.encoders[type(value)] = encoder
            if type(encoder) is Attributes:
                return self.instance(<Attributes>encoder, value, json)
            return encoder(value, json)
        finally:
            Py_LeaveRecursiveCall()

    @cython.final
    cdef list sequence(self, items, json):
        if type(json) is not Origin:
            if isinstance(json, list) and len(json) == len(items):
                return [self.value(item, form) for item, form in zip(items, json)]
            json = infer
        return [self.value(item, json) for item in items]

    @cython.final
    cdef dict mapping(self, dict fields, json):
        cdef dict made = fields.copy()
        for name, item in fields.items():
            if json is not foreign and not isinstance(name, str):
                pairs = zip(self._json_names(fields, json), fields.values(), strict=True)
                return {key: self.value(each, json_of_field(json, key)) for key, each in pairs}
            if not is_primitive(item):
                made[name] = self.value(item, json_of_field(json, name))
        return made

    @cython.final
    cdef dict instance(self, Attributes layout, instance, json):
        cdef dict made = layout.blank.copy()
        for name, attribute in layout.fields:
            if (item := getattr(instance, attribute)) is layout.unset:
                del made[name]
            else:
                made[name] = self.value(item, json_of_field(json, name))
        return made
