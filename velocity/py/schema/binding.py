"""Binding: converts between the documents of a collection and the instances of a model."""

import uuid
from collections.abc import Callable
from functools import lru_cache, partial
from typing import Any, cast

from velocity._core.document import Document
from velocity._core.errors import SchemaError
from velocity._core.instances import INVALID, BindingBase, Special
from velocity._core.suggestions import similar
from velocity.py.schema.field_rules import Certain, rule_of
from velocity.py.schema.hints import class_of, key_of, members
from velocity.py.schema.losses import reads_unwanted, unwanted
from velocity.py.schema.models import reader_of
from velocity.py.schema.native import after_read, before_write
from velocity.py.schema.places import Place, stored_names
from velocity.py.schema.stored import Form, as_strings, codec_of, form_of, is_pydantic
from velocity.py.schema.validated import Declarations, ReadStored, ValidatedWrite
from velocity.py.values.ids import new_id

PARTIAL = -1  # the version of an instance that was read with `fields`
PARTIAL_REVISION = "partial"  # its revision


class _Ids:
    """The place of an id field, whose values are stored as strings."""

    def __init__(self, place: Place) -> None:
        self.classes, self.decode, self._encode = place.classes, place.decode, place.encode

    def encode(self, value: Any) -> Any:
        return as_strings(self._encode(value))


class Binding[T](BindingBase[T]):
    """A model with its id, version and revision fields.

    Raises SchemaError if the model is unsupported, or does not have these fields.
    """

    def __init__(
        self,
        model: type[T],
        id_field: str | None,
        version_field: str | None,
        revision_field: str | None,
        form: Form,
    ) -> None:
        self._read = reader_of(model)
        [self.hint] = members(model)  # the class with its type arguments
        self.model, self.form = class_of(self.hint), form
        self.root = Place([model], form)
        self.translations: dict[type, Any] = {}  # see api/typed/translations.py
        self._before_write = before_write(self.root)
        if restore := after_read(self.root):
            read = self._read
            self._read = lambda fields: read(restore(fields))
        self._may_be_scalar = is_pydantic(self.model) and codec_of(self.model).may_be_scalar
        self._find_specials(id_field, version_field, revision_field)
        self.root.names |= {name: name for each in self.specials for name in each.aliases}
        self._id_place = _Ids(self.root.at(self.id.stored) if self.id else Place([], form))
        self._special_attributes = tuple(each.attribute for each in self.specials)
        self._has_aliases = self.root.has_aliases
        self._has_validators = self.root.has_validators
        self._is_checked_here = form.default is None and not self.root.has_computed
        self.has_integer_ids = self._id_place.classes == [int]
        self.has_text_ids = str in self._id_place.classes or not self._id_place.classes
        self._certain = self._certain_fields()
        self._unwanted = partial(unwanted, self.root) if reads_unwanted(self.root) else None

    def _find_specials(
        self, id_field: str | None, version_field: str | None, revision_field: str | None
    ) -> None:
        """Find the id, version and revision fields, which must differ."""
        self.id = _special(self.model, "id_field", id_field, "_id")
        self.version = _special(self.model, "version_field", version_field, "_version")
        if self.version and self.version.implicit:
            if self.root.at(self.version.stored).classes != [int]:
                self.version = None  # the application's own data
        if self.id and self.version and self.id.attribute == self.version.attribute:
            raise SchemaError(f"id_field and version_field must differ, got {self.id.attribute!r}")
        self.revision = _special(self.model, "revision_field", revision_field, None)
        self.specials = [each for each in (self.id, self.version, self.revision) if each]
        if len({each.attribute for each in self.specials}) < len(self.specials):
            raise SchemaError(
                f"revision_field must differ from the other fields, got {revision_field!r}"
            )

    def _certain_fields(self) -> dict[str, Certain] | None:
        """Return the test of the stored fields, if their classes prove that they read back."""
        if self.root.has_serializers or self._has_validators or self._has_aliases:
            return None
        if (fields := rule_of(self.hint).certain_fields()) is None:
            return None
        for special in self.specials:
            kind = int if special is self.version else str
            if kind not in fields.pop(special.stored).values:
                return None
        return fields

    def part(self, collection: str, document: Document) -> T:
        """Return the instance for some fields of a document. It must not pass as that version."""
        instance = self.instance(collection, document)
        if self.version:
            _assign(instance, self.version.attribute, PARTIAL)
        if self.revision:
            _assign(instance, self.revision.attribute, PARTIAL_REVISION)
        return instance

    def is_part(self, value: Any) -> bool:
        """Whether `part` has marked an instance."""
        return self.own_version(value) == PARTIAL or self.own_revision(value) == PARTIAL_REVISION

    def is_instance(self, value: Any) -> bool:
        """Like isinstance, which rejects a TypedDict class."""
        return self.model in type(value).__mro__

    def new_id(self) -> str:
        """Generate an id that the id field can hold."""
        if self.has_integer_ids and not (self.id and self.id.implicit):  # see is_data
            raise SchemaError(
                f"cannot generate an integer id for {self.model.__name__}. Set its id field"
            )
        return str(uuid.uuid4()) if self._id_place.classes == [uuid.UUID] else new_id()

    def _validated(
        self,
        id: str,
        value: Any,
        fields: Any,
        declared: Declarations,
        read_stored: ReadStored | None,
    ) -> Any:
        """The general path of `fields`, given the stored form of the value."""
        if type(fields) is dict and declared.defaults:
            fields = self.with_schema_defaults(fields, declared)
        return ValidatedWrite(self, declared, id, fields).of_value(value, read_stored)

    def with_schema_defaults(self, fields: Any, declared: Declarations) -> Any:
        """Add the schema's defaults for the model's fields. They take precedence over its own."""
        names = self.root.names
        missing = names.keys() - {names.get(name, name) for name in fields}
        return {n: each for n, each in declared.defaults.items() if n in missing} | fields

    def completed(self, collection: str, id: str, fields: Any, declared: Declarations) -> Any:
        """Like `fields`, for the stored form of a new document."""
        try:
            given = self.with_schema_defaults(fields, declared)
            if self.id and self.id.stored in declared.names:
                given |= self._stored(id, {}, declared.names)
            return ValidatedWrite(self, declared, id, given).of_document()
        except INVALID as error:
            raise self._invalid(collection, id, error) from error

    def with_defaults(self, collection: str, old: Document, declared: Declarations) -> Any:
        """Return a document's fields with those that reads add. Raises SchemaError."""
        instance = self.instance(collection, old)
        try:
            whole = self._stored(old.id, instance, declared.names)
        except INVALID as error:
            raise self._invalid(collection, old.id, error) from error
        return _filled(old.to_dict(), whole)

    def _invalid(self, collection: str, id: str | None, error: Exception) -> SchemaError:
        which = "the new document" if id is None else f"document {id!r}"
        return SchemaError(
            f"{which} in {collection!r} is not a valid {self.model.__name__}: {error}"
        )


def binding_of[T](
    model: type[T] | Any, names: tuple[Any, ...], default: Any, kind: Any = Binding
) -> Binding[T]:
    """Return a binding of the class `kind`.

    Bindings are cached, because applications may get a handle for each request.
    """
    is_hashable = key_of(model) is model and {*map(type, names)} <= {str, type(None)}
    make: Any = _cached if default is None and is_hashable else _cached.__wrapped__
    return cast("Binding[T]", make(kind, model, *names, form_of(default)))


@lru_cache(maxsize=512)
def _cached(kind: Callable[..., Binding[Any]], *arguments: Any) -> Binding[Any]:
    return kind(*arguments)


def _assign(instance: Any, attribute: str, value: Any) -> None:
    if isinstance(instance, dict):
        instance[attribute] = value
    elif hasattr(instance, "__struct_fields__"):
        import msgspec

        msgspec.structs.force_setattr(instance, attribute, value)
    else:
        object.__setattr__(instance, attribute, value)  # it may be frozen


def _filled(given: Any, whole: Any) -> Any:
    """Add the fields that an object lacks, at any depth. The given values stay as they are."""
    if isinstance(given, dict) and isinstance(whole, dict):
        return whole | {name: _filled(each, whole.get(name)) for name, each in given.items()}
    if isinstance(given, list) and isinstance(whole, list) and len(given) == len(whole):
        return list(map(_filled, given, whole))
    return given


def _special(model: Any, argument: str, name: Any, alias: str | None) -> Special | None:
    """Return the field with this attribute name, or without a name the field with this alias."""
    fields = _fields_of(model)
    if name is None:
        if found := next((each for each in fields if alias in each.aliases), None):
            found.implicit = True
        return found
    for each in fields:
        if each.attribute == name:
            return each
    raise SchemaError(
        f"{argument} must be a field of {model.__name__}, got {name!r:.80}",
        suggestions=similar(name, [each.attribute for each in fields]),
    )


def _fields_of(model: Any) -> list[Special]:
    if not is_pydantic(model):
        names = stored_names(model).items()
        return [Special(own, name, name, frozenset({own, name})) for name, own in names]
    codec, fields = codec_of(model), []
    for name, field in codec.fields.items():
        own, aliases = codec.stored_name(name, field), codec.names_of(name)
        fields.append(Special(name, own, codec.input_name(name), aliases))
    return fields
