"""The loops that convert between instances of models and their stored form.

py/schema decides once for each class how it is converted, and builds these objects for it.
"""

cimport cython
from cpython.mapping cimport PyMapping_Check
from cpython.object cimport PyObject_Call

import datetime as _datetime
from collections.abc import Mapping
from types import GenericAlias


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
    cdef dict blank  # has all names, so that a copy need not grow
    cdef object unset

    def __init__(self, dict attributes not None, dict constants=None, unset=MISSING):
        self.fields, self.unset = tuple(attributes.items()), unset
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
        cdef dict made = layout.blank.copy()
        for name, attribute in layout.fields:
            if (item := getattr(instance, attribute)) is layout.unset:
                del made[name]
            else:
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
    """Decodes the declared fields of an object, and passes them to `make`."""

    cdef dict decoders
    cdef object make
    cdef bint by_position

    def __init__(self, dict decoders not None, make=dict, bint by_position=False):
        self.decoders, self.make, self.by_position = decoders, make, by_position

    cdef object decode(self, value):
        cdef dict fields = <dict>value if type(value) is dict else dict(value)
        cdef dict made = {}
        cdef list leading = []
        cdef bint by_position = self.by_position
        name = None
        try:
            for name, decoder in self.decoders.items():
                if (item := fields.get(name, MISSING)) is MISSING:
                    by_position = False
                elif by_position:
                    leading.append(decoded(decoder, item))
                else:
                    made[name] = decoded(decoder, item)
        except (TypeError, ValueError) as error:
            raise ValueError(f"{name}: {error}") from None
        return made if self.make is dict else PyObject_Call(self.make, tuple(leading), made)


@cython.final
cdef class Instances(Decoder):
    """Converts objects, or other values of the class `accepts`, to instances of a model."""

    cdef readonly object model, names
    cdef object read, accepts

    def __init__(self, model, names, read, accepts=Mapping):
        self.model, self.names, self.read, self.accepts = model, names, read, accepts

    cdef object decode(self, value):
        return decoded(self.read, value if type(value) is dict else checked(value, self.accepts))


# --- documents ---

cdef inline bint is_mapping(value) except -1:
    # Checking an abstract class takes longer than converting an instance.
    return type(value) is dict or (PyMapping_Check(value) and isinstance(value, Mapping))


cdef object value_of(special, value):
    if special is None:
        return None
    if not is_mapping(value):
        return getattr(value, special.attribute, None)
    for name in sorted(special.aliases):
        if name in value:
            return value[name]
    return None


cdef class BindingBase:
    """The methods of `Binding` that run for each document. It sets the attributes."""

    cdef public object model, id, version, revision, specials, root, form
    cdef public object _read, _before_write, _id_place
    cdef public bint has_integer_ids, has_text_ids, _may_be_scalar, _may_lose

    @classmethod
    def __class_getitem__(cls, model):
        return GenericAlias(cls, model)

    def key(self, id):
        return self.key_of(id)

    cpdef own_id(self, value):
        own = value_of(self.id, value)
        return None if own is None or own == "" else self.key_of(own)

    def own_version(self, value):
        return value_of(self.version, value) or None

    def own_revision(self, value):
        return value_of(self.revision, value) or None

    def instance(self, collection, document):
        revision = self.revision and document.revision
        return self.valid(collection, document.id, document.version, document.fields, revision)

    def read(self, collection, id, version, fields, revision=None):
        return self.valid(collection, id, version, fields, revision)

    def fields(self, collection, id, value, kept, bint new):
        instance = None
        try:
            fields = self._stored(id, value, kept)
            if self.form.default is None and isinstance(id, str):
                instance = self._read_back(id, fields)
            if self._may_lose or type(value) is not self.model:
                self._warn_of_losses(id, value, fields, instance)
        except INVALID as error:
            raise self._invalid(collection, None if new else id, error) from error
        return fields

    cpdef _read_back(self, id, fields):
        instance = self.build(id, 1, fields, None)
        if self.id is not None and self.id.stored not in fields and self.own_id(instance) != id:
            raise ValueError(f"its id would be read as {self.own_id(instance)!r}")
        return instance

    cpdef _stored(self, id, value, kept):
        fields = (<Encoder?>self.form).value(value, foreign)
        if self._before_write is not None:
            fields = self._before_write(fields)
        if self._may_be_scalar and (not isinstance(fields, dict) or fields.keys() == {ROOT}):
            fields = {ROOT: fields}
        if type(fields) is dict and isinstance(id, str):
            self.set_specials(<dict>fields, id, kept)
        return fields

    @cython.final
    cdef object key_of(self, id):
        if type(id) is str or self.id is None:
            return id
        form = self._id_place.encode(id)
        return str(int(form)) if isinstance(form, int) and type(form) is not bool else form

    @cython.final
    cdef int set_specials(self, dict fields, id, kept) except -1:
        for special in self.specials:
            stored = special.stored
            for name in ("_id", "_version"):
                if name in fields and name != stored and name in special.aliases:
                    del fields[name]
            if special is not self.id:
                if stored not in kept:
                    fields.pop(stored, None)
            elif not special.implicit or self.can_hold(id):  # otherwise it is ordinary data
                fields.pop(stored, None)
                if stored in kept:
                    fields[stored] = self.id_form(id)
        return 0

    @cython.final
    cdef bint can_hold(self, id) except -1:
        return self.has_text_ids or type(self._id_place.decode(self.id_form(id))) is not str

    @cython.final
    cdef object id_form(self, id):
        return int(id) if self.has_integer_ids and id.removeprefix("-").isdecimal() else id

    @cython.final
    cdef bint is_data(self, id, own) except -1:
        """Whether a stored value of the id field takes precedence over the document's id.

        A class with an `_id` alias can have documents that store it as an ordinary field.
        """
        if not self.id.implicit:
            return False
        return (own not in (None, "") and self.id.stored != "_id") or not self.can_hold(id)

    @cython.final
    cdef object valid(self, collection, id, version, fields, revision):
        try:
            return self.build(id, version, fields, revision)
        except INVALID as error:
            raise self._invalid(collection, id, error) from error

    @cython.final
    cdef object build(self, id, version, fields, revision):
        if self.root.has_aliases:
            fields = self.root.without_aliases(fields)
        if self.specials and is_mapping(fields):
            fields = self.with_specials(dict(fields), id, version, revision)
        if self._may_be_scalar and fields.keys() == {ROOT}:
            try:
                return decoded(self._read, fields[ROOT])
            except ValueError:  # it may be an object with a field of that name
                pass
        return decoded(self._read, fields)

    @cython.final
    cdef dict with_specials(self, dict fields, id, version, revision):
        for special in self.specials:
            own = fields.pop(special.stored, MISSING)
            if special is self.version:
                own = version
            elif special is self.revision:
                own = revision or ""
            elif own is MISSING or not self.is_data(id, own):
                own = self.id_form(id)
            fields[special.input] = own
        return fields


# --- filters and updates ---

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

    def get(self, value):
        cdef list shape = []
        if type(value) is not dict or not add_shape(shape, value):
            return None
        key = tuple(shape)
        if (result := self.results.get(key, MISSING)) is MISSING:
            if len(self.results) >= SHAPES_MAX:
                self.results.clear()
            result = self.results[key] = self.function(value)
        return result
