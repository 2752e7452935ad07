"""Binding: converts between the documents of a collection and the instances of a model."""

from __future__ import annotations

import uuid
from collections.abc import Callable, Mapping, Set
from functools import lru_cache
from typing import Any, Generic, NamedTuple, TypeVar

from velocity._core.document import Document
from velocity._core.errors import SchemaError
from velocity._core.foreign import Default
from velocity._core.suggestions import did_you_mean
from velocity.py.schema.models import reader_of
from velocity.py.schema.places import Place, stored_names
from velocity.py.schema.stored import ROOT, codec_of, is_pydantic, stored
from velocity.py.values.ids import new_id

T = TypeVar("T")

_MISSING = object()
_INVALID = (TypeError, ValueError, RecursionError)


class Special(NamedTuple):
    """The id field or the version field of a model."""

    attribute: str
    stored: str  # its name in the stored form of an instance
    input: str  # the name under which the model's reader finds it
    aliases: frozenset[str]  # all of its names
    implicit: bool  # whether it was recognized by its alias


class Binding(Generic[T]):
    """A model with its id and version fields.

    Raises SchemaError if the model is unsupported, or does not have these fields.
    """

    def __init__(
        self,
        model: type[T],
        id_field: str | None,
        version_field: str | None,
        default: Default | None,
    ) -> None:
        self._read = reader_of(model)
        self.model, self.default = model, default
        self.root = Place([model], default)
        self._may_be_scalar = is_pydantic(model) and codec_of(model).may_be_scalar
        self.id = _special(model, "id_field", id_field, "_id")
        self.version = _special(model, "version_field", version_field, "_version")
        if self.version and self.version.implicit:
            if self.root.at(self.version.stored).classes != [int]:
                self.version = None  # the application's own data
        if self.id and self.version and self.id.attribute == self.version.attribute:
            raise SchemaError(f"id_field and version_field must differ, got {self.id.attribute!r}")
        self.specials = [each for each in (self.id, self.version) if each is not None]
        self._id_place = self.root.at(self.id.stored) if self.id else Place([], default)
        self.has_integer_ids = self._id_place.classes == [int]
        self.has_text_ids = str in self._id_place.classes or not self._id_place.classes

    def key(self, id: Any) -> Any:
        """Return the document id for a value of the id field. The backend rejects other values."""
        if type(id) is str or self.id is None:
            return id
        form = self._id_place.encode(id)
        return str(int(form)) if isinstance(form, int) and not isinstance(form, bool) else form

    def instance(self, collection: str, document: Document) -> T:
        """Return the instance for a document. Raises SchemaError."""
        return self.read(collection, document.id, document.version, document.fields)

    def read(self, collection: str, id: str, version: int, fields: Mapping[str, Any]) -> T:
        """Return the instance for the parts of a document. Raises SchemaError."""
        try:
            return self._instance(id, version, fields)
        except _INVALID as error:
            raise self._invalid(collection, id, error) from error

    def own_id(self, value: Any) -> str | None:
        """Return the document id that an instance's id field specifies, if it is set."""
        own = _value_of(self.id, value)
        return None if own is None or own == "" else self.key(own)

    def own_version(self, value: Any) -> int | None:
        """Return the value of an instance's version field, if it is set."""
        return _value_of(self.version, value) or None

    def new_id(self) -> str:
        """Generate an id that the id field can hold."""
        if self.has_integer_ids and not (self.id and self.id.implicit):  # see _is_data
            raise SchemaError(
                f"cannot generate an integer id for {self.model.__name__}. Set its id field"
            )
        return str(uuid.uuid4()) if self._id_place.classes == [uuid.UUID] else new_id()

    def fields(self, collection: str, id: str, value: Any, kept: Set[str], new: bool) -> Any:
        """Return the fields to store for an instance, after checking that they can be read back.

        The check is skipped with a custom `default`, whose output only the application may be able
        to read. The id field and the version field are stored only if `kept` has their names.
        """
        try:
            fields = stored(value, self.default)
            if self._may_be_scalar and (not isinstance(fields, dict) or fields.keys() == {ROOT}):
                fields = {ROOT: fields}
            if isinstance(fields, dict) and isinstance(id, str):
                self._set_specials(fields, id, kept)
            if self.default is None and isinstance(id, str):
                instance = self._instance(id, 1, fields)
                if self.id and self.id.stored not in fields and self.own_id(instance) != id:
                    raise ValueError(f"its id would be read as {self.own_id(instance)!r}")
            return fields
        except _INVALID as error:
            raise self._invalid(collection, None if new else id, error) from error

    def _set_specials(self, fields: dict[str, Any], id: str, kept: Set[str]) -> None:
        for special in self.specials:
            for name in special.aliases - {special.stored}:
                if name in ("_id", "_version"):
                    fields.pop(name, None)
        if self.version and self.version.stored not in kept:
            fields.pop(self.version.stored, None)
        if self.id is None:
            return
        if self.id.implicit and not self._can_hold(id):
            return  # the field is ordinary data in this document
        fields.pop(self.id.stored, None)
        if self.id.stored in kept:
            fields[self.id.stored] = self._id_form(id)

    def _can_hold(self, id: str) -> bool:
        place = self._id_place
        return self.has_text_ids or type(place.decode(self._id_form(id))) is not str

    def _id_form(self, id: str) -> str | int:
        is_integer = self.has_integer_ids and id.removeprefix("-").isdecimal()
        return int(id) if is_integer else id

    def _is_data(self, id: str, own: Any) -> bool:
        """Whether a stored value of the id field takes precedence over the document's id.

        A class with an `_id` alias can have documents that store it as an ordinary field.
        """
        assert self.id is not None
        if not self.id.implicit:
            return False
        return (own not in (None, "") and self.id.stored != "_id") or not self._can_hold(id)

    def _instance(self, id: str, version: int, fields: Any) -> T:
        if self.specials and isinstance(fields, Mapping):
            fields = dict(fields)
            if self.id:
                own = fields.pop(self.id.stored, _MISSING)
                if own is _MISSING or not self._is_data(id, own):
                    own = self._id_form(id)
                fields[self.id.input] = own
            if self.version:
                fields.pop(self.version.stored, None)
                fields[self.version.input] = version
        if self._may_be_scalar and fields.keys() == {ROOT}:
            try:
                return self._read(fields[ROOT])
            except ValueError:  # it may be an object with a field of that name
                pass
        return self._read(fields)

    def _invalid(self, collection: str, id: str | None, error: Exception) -> SchemaError:
        which = "the new document" if id is None else f"document {id!r}"
        return SchemaError(
            f"{which} in {collection!r} is not a valid {self.model.__name__}: {error}"
        )


def binding_of(model: type[T], id_field: Any, version_field: Any, default: Any) -> Binding[T]:
    """Return a binding. It is cached, because applications may get a handle for each request."""
    names = (id_field, version_field)
    if default is None and isinstance(model, type) and {*map(type, names)} <= {str, type(None)}:
        return _cached(model, id_field, version_field, None)
    return Binding(model, id_field, version_field, default)


_cached: Callable[..., Binding[Any]] = lru_cache(maxsize=512)(Binding)


def _value_of(special: Special | None, value: Any) -> Any:
    if special is None:
        return None
    if isinstance(value, Mapping):
        return next((value[name] for name in sorted(special.aliases) if name in value), None)
    return getattr(value, special.attribute, None)


def _special(model: Any, argument: str, name: Any, alias: str) -> Special | None:
    """Return the field with this attribute name, or without a name the field with this alias."""
    fields = _fields_of(model)
    if name is None:
        found = [each for each in fields if alias in each.aliases]
        return found[0]._replace(implicit=True) if found else None
    for each in fields:
        if each.attribute == name:
            return each
    raise SchemaError(
        f"{argument} must be a field of {model.__name__}, got {name!r:.80}"
        + did_you_mean(name, [each.attribute for each in fields])
    )


def _fields_of(model: Any) -> list[Special]:
    if not is_pydantic(model):
        names = stored_names(model).items()
        return [Special(own, name, name, frozenset({own, name}), False) for name, own in names]
    codec, fields = codec_of(model), []
    for name, field in codec.fields.items():
        choices = getattr(field.validation_alias, "choices", [field.validation_alias])
        aliases = (name, field.alias, field.serialization_alias, *choices)
        texts = frozenset(each for each in aliases if isinstance(each, str))
        stored_name = codec.stored_name(name, field)
        fields.append(Special(name, stored_name, codec.input_name(name), texts, False))
    return fields
