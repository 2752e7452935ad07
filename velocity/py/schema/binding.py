"""Binding: converts between the documents of a collection and the instances of a model."""

from __future__ import annotations

import uuid
from collections.abc import Callable, Iterator, Mapping, Set
from contextlib import suppress
from functools import lru_cache
from typing import Any, TypeVar

from velocity._core.document import Document
from velocity._core.errors import SchemaError
from velocity._core.foreign import fields_of
from velocity._core.instances import INVALID, BindingBase, Special
from velocity._core.suggestions import similar
from velocity._core.usage import forwarder, warn_of_lost_field
from velocity.py.schema.models import reader_of
from velocity.py.schema.native import after_read, before_write
from velocity.py.schema.places import Place, stored_names
from velocity.py.schema.serializers import check_read_back, has_custom_serializers
from velocity.py.schema.stored import Form, codec_of, form_of, is_pydantic
from velocity.py.values.ids import new_id

T = TypeVar("T")

PARTIAL = -1  # the version of an instance that was read with `fields`
PARTIAL_REVISION = "partial"  # its revision


class Binding(BindingBase[T]):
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
        self.model, self.form = model, form
        self._names = id_field, version_field, revision_field
        self.root = Place([model], form)
        self.translations: Any = None  # see api/typed/translations.py
        self._before_write = before_write(self.root) if form.native_types else None
        if form.native_types and (restore := after_read(self.root)):
            read = self._read
            self._read = lambda fields: read(restore(fields))
        self._may_be_scalar = is_pydantic(model) and codec_of(model).may_be_scalar
        self.id = _special(model, "id_field", id_field, "_id")
        self.version = _special(model, "version_field", version_field, "_version")
        if self.version and self.version.implicit:
            if self.root.at(self.version.stored).classes != [int]:
                self.version = None  # the application's own data
        if self.id and self.version and self.id.attribute == self.version.attribute:
            raise SchemaError(f"id_field and version_field must differ, got {self.id.attribute!r}")
        self.revision = _special(model, "revision_field", revision_field, None)
        self.specials = [each for each in (self.id, self.version, self.revision) if each]
        if len({each.attribute for each in self.specials}) < len(self.specials):
            raise SchemaError(
                f"revision_field must differ from the other fields, got {revision_field!r}"
            )
        self.root.names |= {name: name for each in self.specials for name in each.aliases}
        ids = Place([model], form_of(form.default, False))  # an id is always text
        self._id_place = ids.at(self.id.stored) if self.id else Place([], form)
        self.is_serialized = has_custom_serializers(self.root)
        self._has_aliases = self.root.has_aliases
        self._may_lose = self.is_serialized or self.root.has_excluded
        self.has_integer_ids = self._id_place.classes == [int]
        self.has_text_ids = str in self._id_place.classes or not self._id_place.classes

    def for_collection(self, collection: Any) -> Binding[T]:
        """Return this binding in the form that a collection stores, with native types or not."""
        if collection._native_types == self.form.native_types:
            return self
        form = form_of(self.form.default, collection._native_types)
        return _binding(type(self), self.model, self._names, form)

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

    @forwarder
    def _warn_of_losses(self, id: str, value: Any, fields: Any, instance: T | None) -> None:
        """Compare a value with the instance that was read back, if there is one."""
        if instance is not None and (name := self._lost_field(value, fields, instance)) is not None:
            warn_of_lost_field(type(value), name, self.model)
        if self.is_serialized:
            with suppress(*INVALID):  # as with a custom `default`
                specials = [each.attribute for each in self.specials]
                check_read_back(value, self._read_back(id, fields), specials)

    def completed(self, collection: str, id: str, fields: Any, kept: Set[str]) -> Any:
        """Return the fields for a new document with the model's defaults. Raises SchemaError."""
        instance = self.read(collection, id, 1, fields)
        try:
            whole = self._stored(id, instance, kept)
        except INVALID as error:
            raise self._invalid(collection, id, error) from error
        return _filled(fields, whole)

    def _lost_field(self, value: Any, fields: Any, instance: T) -> str | None:
        """Return a field of a value that the instance which is read back does not have."""
        if self.is_instance(value):
            if not self.root.has_excluded:
                return None
            specials = [each.attribute for each in self.specials]
            return next((name for name in _excluded(value, instance) if name not in specials), None)
        if isinstance(value, Mapping) or isinstance(instance, dict) or not isinstance(fields, dict):
            return None
        read = {*self.root.names, *(fields_of(instance) or fields)}
        return min(fields.keys() - read, default=None)

    def _invalid(self, collection: str, id: str | None, error: Exception) -> SchemaError:
        which = "the new document" if id is None else f"document {id!r}"
        return SchemaError(
            f"{which} in {collection!r} is not a valid {self.model.__name__}: {error}"
        )


def binding_of(
    model: type[T], names: tuple[Any, ...], default: Any, kind: Any = Binding
) -> Binding[T]:
    """Return a binding of the class `kind`. Adapt it with `for_collection` before it is used."""
    return _binding(kind, model, names, form_of(default, False))


def _binding(kind: Any, model: Any, names: tuple[Any, ...], form: Form) -> Binding[Any]:
    """Bindings are cached, because applications may get a handle for each request."""
    is_hashable = isinstance(model, type) and {*map(type, names)} <= {str, type(None)}
    make = _cached if form.default is None and is_hashable else _cached.__wrapped__
    return make(kind, model, *names, form)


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


def _excluded(given: Any, read: Any) -> Iterator[str]:
    """Yield the excluded fields, at any depth, that do not have their value when read back."""
    if is_pydantic(type(given)):
        for name, field in codec_of(type(given)).fields.items():
            own, other = getattr(given, name, None), getattr(read, name, None)
            if not field.exclude:
                yield from _excluded(own, other)
                continue
            with suppress(ValueError):  # an array has no truth value
                if own is other or own == other:
                    continue
            yield name
    elif isinstance(given, Mapping) and isinstance(read, Mapping):
        yield from _excluded(list(given.values()), list(read.values()))
    elif isinstance(given, (list, tuple)) and isinstance(read, (list, tuple)):
        for pair in zip(given, read, strict=False):
            yield from _excluded(*pair)
    elif (fields := fields_of(given)) is not None:
        yield from _excluded(fields, fields_of(read))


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
