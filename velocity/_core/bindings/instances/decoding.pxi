# The parts from which py/schema/models.py builds the decoder of a class.


cdef class Decoder:
    """A function of one stored value, which other decoders call without Python's overhead."""

    cdef object decode(self, value):
        raise NotImplementedError

    def __call__(self, value):
        return self.decode(value)


cdef inline object decoded(decoder, value):
    if type(decoder) is Keep and type(value) is (<Keep>decoder).kind:
        return value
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
cdef class WithArgument(Decoder):
    """Returns `function(value, argument)`."""

    cdef object function, argument

    def __init__(self, function, argument):
        self.function, self.argument = function, argument

    cdef object decode(self, value):
        return self.function(value, self.argument)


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
