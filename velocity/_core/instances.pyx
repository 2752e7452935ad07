"""The loops that convert between instances of models and their stored form.

py/schema decides once for each class how it is converted, and builds these objects for it.
"""

cimport cython
from cpython.object cimport PyObject_Call

import datetime as _datetime
from collections.abc import Mapping


cdef extern from "Python.h":
    int Py_EnterRecursiveCall(const char *where) except -1
    void Py_LeaveRecursiveCall()


cdef enum:
    CLASSES_MAX = 1024  # whose encoders are cached

cdef object datetime = _datetime.datetime
cdef object MISSING = object()


# --- encoding ---

@cython.final
cdef class Origin:
    """Stands for the JSON form of a value, and of all its parts."""


cdef Origin foreign = Origin(), infer = Origin()
FOREIGN, INFER = foreign, infer


@cython.final
cdef class Attributes:
    """The encoder of a class whose fields are attributes."""

    cdef tuple fields
    cdef dict constants
    cdef object unset

    def __init__(self, dict attributes not None, dict constants=None, unset=MISSING):
        self.fields, self.constants, self.unset = tuple(attributes.items()), constants, unset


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

    def __cinit__(self):
        self.encoders = {}

    def encode(self, value, json=foreign):
        return self.value(value, json)

    @cython.final
    cdef object value(self, value, json):
        if is_primitive(value) or (type(value) is datetime and value.tzinfo is not None):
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
        cdef dict made = {}
        for name, item in fields.items():
            if json is not foreign and not isinstance(name, str):
                pairs = zip(self._json_names(fields, json), fields.values(), strict=True)
                return {key: self.value(each, json_of_field(json, key)) for key, each in pairs}
            made[name] = self.value(item, json_of_field(json, name))
        return made

    @cython.final
    cdef dict instance(self, Attributes layout, instance, json):
        cdef dict made = {} if layout.constants is None else layout.constants.copy()
        for name, attribute in layout.fields:
            if (item := getattr(instance, attribute)) is not layout.unset:
                made[name] = self.value(item, json_of_field(json, name))
        return made


# --- decoding ---

cdef class Decoder:
    """A function of one stored value, which other decoders call without Python's overhead."""

    cdef object decode(self, value):
        raise NotImplementedError

    def __call__(self, value):
        return self.decode(value)


cdef inline object decoded(decoder, value):
    return (<Decoder>decoder).decode(value) if isinstance(decoder, Decoder) else decoder(value)


cpdef object checked(value, kind):
    """Return a value if it is of a class, or raise TypeError. A bool is not a number."""
    if not isinstance(value, kind) or (type(value) is bool and kind is not bool):
        raise TypeError(f"expected {getattr(kind, '__name__', 'a number')}, got {value!r:.80}")
    return value


@cython.final
cdef class Keep(Decoder):
    """Returns a value of exactly one class as it is, and passes any other on."""

    cdef object kind, otherwise

    def __init__(self, kind, otherwise):
        self.kind, self.otherwise = kind, otherwise

    cdef object decode(self, value):
        return value if type(value) is self.kind else decoded(self.otherwise, value)


@cython.final
cdef class Items(Decoder):
    """Decodes the items of a list, and collects them with `make`."""

    cdef object item, make

    def __init__(self, item, make):
        self.item, self.make = item, make

    cdef object decode(self, value):
        if not isinstance(value, (list, tuple)):
            checked(value, list)
        items = [decoded(self.item, each) for each in value]
        return items if self.make is list else self.make(items)


@cython.final
cdef class Fields(Decoder):
    """Decodes the declared fields of an object, and passes them to `make` as keywords."""

    cdef dict decoders
    cdef object make

    def __init__(self, dict decoders not None, make=dict):
        self.decoders, self.make = decoders, make

    cdef object decode(self, value):
        cdef dict fields = <dict>value if type(value) is dict else dict(value)
        cdef dict made = {}
        name = None
        try:
            for name, decoder in self.decoders.items():
                if (item := fields.get(name, MISSING)) is not MISSING:
                    made[name] = decoded(decoder, item)
        except (TypeError, ValueError) as error:
            raise ValueError(f"{name}: {error}") from None
        return made if self.make is dict else PyObject_Call(self.make, (), made)


@cython.final
cdef class Instances(Decoder):
    """Converts objects, or other values of the class `accepts`, to instances of a model."""

    cdef readonly object model, names
    cdef object read, accepts

    def __init__(self, model, names, read, accepts=Mapping):
        self.model, self.names, self.read, self.accepts = model, names, read, accepts

    cdef object decode(self, value):
        return decoded(self.read, value if type(value) is dict else checked(value, self.accepts))
