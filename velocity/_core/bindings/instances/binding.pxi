# Converts between documents and instances, with their id, version and revision fields.


@cython.final
cdef class Special:
    """The id field, version field or revision field of a model."""

    cdef readonly object attribute, stored, input, aliases
    cdef public bint implicit
    cdef tuple reserved  # its aliases that are never stored

    def __init__(self, attribute, stored, input, aliases):
        self.attribute, self.stored, self.input, self.aliases = attribute, stored, input, aliases
        self.reserved = tuple(aliases & {"_id", "_version"} - {stored})


cdef inline bint is_mapping(value) except -1:
    # Checking an abstract class takes longer than converting an instance.
    return type(value) is dict or (PyMapping_Check(value) and isinstance(value, Mapping))


cdef object value_of(Special special, value):
    if special is None:
        return None
    if not is_mapping(value):
        return getattr(value, special.attribute, None)
    for name in sorted(special.aliases):
        if name in value:
            return value[name]
    return None


cdef bint has_classes(dict fields, dict certain) except -1:
    """Whether each field passes its test, which is a `Certain` of py/schema/field_rules.py."""
    for name, test in certain.items():
        value = fields.get(name, MISSING)
        if type(value) is list and (items := (<tuple>test)[1]):
            for item in <list>value:
                if type(item) not in <frozenset>items:
                    return False
        elif type(value) not in <frozenset>(<tuple>test)[0]:
            return False
    return len(fields) == len(certain)


cdef class BindingBase:
    """The methods of `Binding` that run for each document. It sets the attributes."""

    cdef public Special id, version, revision
    cdef public list specials
    cdef public Encoder form
    cdef public object model, root
    cdef public object _read, _before_write, _id_place, _unwanted
    cdef public bint has_integer_ids, has_text_ids, _may_be_scalar, _has_aliases
    cdef public bint _is_checked_here, _has_validators
    cdef public tuple _special_attributes
    cdef public dict _certain

    @classmethod
    def __class_getitem__(cls, model):
        return GenericAlias(cls, model)

    def key(self, id):
        return self.key_of(id)

    def own_id(self, value):
        return self.id_in(value)

    @cython.final
    cdef object id_in(self, value):
        own = value_of(self.id, value)
        return None if own is None or own == "" else self.key_of(own)

    def own_version(self, value):
        return value_of(self.version, value) or None

    def own_revision(self, value):
        return value_of(self.revision, value) or None

    def instance(self, collection, document):
        revision = None if self.revision is None else document.revision
        return self.valid(collection, document.id, document.version, document.to_dict(), revision)

    def try_claim(self, collection, filter, update, sort, compile):
        cdef dict fields
        if (self.revision is not None or not isinstance(collection, CollectionBase)
                or collection._intercepts):
            return NotImplemented
        if (old := collection.find_one(filter, sort=sort)) is None:
            compile(collection, update, filter, None).validate()
            check_write(collection)
            return None
        merged = simple_update_fields(old, update) or simple_update_fields(old, {"$set": update})
        if merged is None:
            _, written = compile(collection, update, filter, None).write_of(old)
            fields = dict(written)
        else:
            written, fields = merged, old.to_dict()
            PyDict_Update(fields, merged)
        try:
            instance = self.valid("", old.id, old.version + 1, fields, None)
            check_write(collection)
            if collection._rewrite(old, written, None, merged is not None) is not None:
                return instance
        except SchemaError:
            pass  # the general path reports the error
        return NotImplemented

    def read(self, collection, id, version, fields, revision=None):
        return self.valid(collection, id, version, self.own_copy(fields), revision)

    def fields(self, collection, id, value, declared, bint new, read_stored=None):
        try:
            fields = self.stored(id, value, declared.names)
            if not isinstance(id, str):
                return fields  # the collection reports the id
            if self._is_checked_here and (type(value) is self.model or type(value) is dict):
                if self._certain is not None and has_classes(fields, self._certain):
                    return fields
                if self.reads_back_same(id, value, fields):
                    if self._unwanted is None or not any(self._unwanted(fields)):
                        return fields
            return self._validated(id, value, fields, declared, read_stored)
        except INVALID as error:
            raise self._invalid(collection, None if new else id, error) from error

    def _read_back(self, id, version, fields):
        return self.read_back(id, version, fields)

    def _stored(self, id, value, kept):
        return self.stored(id, value, kept)

    @cython.final
    cdef bint reads_back_same(self, id, value, fields) except -1:
        if type(value) is dict and not issubclass(self.model, dict):
            return False
        if self._has_validators:  # they may modify their input
            fields = self.form.value(fields, foreign)
        return self.form.same(value, self.read_back(id, 1, fields), self._special_attributes)

    @cython.final
    cdef object read_back(self, id, version, fields):
        instance = self.build(id, version, self.own_copy(fields), None)
        if self.id is not None and self.id.stored not in fields and self.id_in(instance) != id:
            raise ValueError(f"its id would be read as {self.own_id(instance)!r}")
        return instance

    @cython.final
    cdef object stored(self, id, value, kept):
        fields = self.form.value(value, foreign)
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
        cdef Special special
        for special in self.specials:
            stored = special.stored
            for name in special.reserved:
                fields.pop(name, None)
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
    cdef object own_copy(self, fields):
        """Return fields that `build` may add to."""
        if not self.specials or not is_mapping(fields):
            return fields
        return (<dict>fields).copy() if type(fields) is dict else dict(fields)

    @cython.final
    cdef object valid(self, collection, id, version, fields, revision):
        try:
            return self.build(id, version, fields, revision)
        except INVALID as error:
            raise self._invalid(collection, id, error) from error

    @cython.final
    cdef object build(self, id, version, fields, revision):
        if self._has_aliases:
            fields = self.root.without_aliases(fields)
        if type(fields) is dict:
            self.add_specials(<dict>fields, id, version, revision)
        if self._may_be_scalar and fields.keys() == {ROOT}:
            try:
                return decoded(self._read, fields[ROOT])
            except ValueError:  # it may be an object with a field of that name
                pass
        return decoded(self._read, fields)

    @cython.final
    cdef int add_specials(self, dict fields, id, version, revision) except -1:
        cdef Special special
        for special in self.specials:
            own = fields.pop(special.stored, MISSING)
            if special is self.version:
                own = version
            elif special is self.revision:
                own = revision or ""
            elif own is MISSING or not self.is_data(id, own):
                own = self.id_form(id)
            fields[special.input] = own
        return 0
