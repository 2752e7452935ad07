"""Keeps instances that were read with `fields` from erasing the other fields of their documents.

An instance is tracked by a weak reference, and a pydantic model passes that on to its copies. A
collection keeps the latest instances that have no weak references. Other copies are recognized only
by a version field or a revision field.
"""

import weakref
from collections.abc import Callable
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity._core.errors import NOTHING_CHANGED, SchemaError
from velocity.py.api.checks.sampling import sampler_of
from velocity.py.api.collection import Collection
from velocity.py.schema.binding import Binding

PARTS_MAX = 1024  # instances without weak references that a collection keeps

_FIELDS_SET = "__pydantic_fields_set__"


class Source(NamedTuple):
    """A query with `fields`."""

    collection: str
    is_shallow: bool  # whether each field was read entirely or not at all
    is_complete: bool  # whether the instances have all declared fields nevertheless


# By id(), because instances need not be hashable: the source, the document's id, and a reference.
TRACKED: dict[int, tuple[Source, str, weakref.ref[Any]]] = {}


def _track(value: Any, source: Source, own: str) -> None:
    key, forget = id(value), TRACKED.pop
    TRACKED[key] = source, own, weakref.ref(value, lambda _: forget(key, None))


def _origin_of(value: Any) -> tuple[Source, str, object] | None:
    return TRACKED.get(id(getattr(value, _FIELDS_SET, value)))


class _FieldsSet(set[str]):
    """Is tracked in place of its pydantic instance, whose every copy gets a `copy.copy` of it."""

    __slots__ = ()

    def __copy__(self) -> _FieldsSet:
        made = _FieldsSet(self)
        if origin := _origin_of(self):
            _track(made, *origin[:2])
        return made

    def __reduce__(self) -> Any:
        return set, (list(self),)

    def __repr__(self) -> str:
        return repr(set(self))


def _source_of(collection: str, binding: Binding[Any], fields: Any) -> Source:
    """Describe a query, given the stored form of its `fields`."""
    if isinstance(fields, dict) and all(isinstance(each, int) for each in fields.values()):
        fields = [name if kept else f"-{name}" for name, kept in fields.items()]
    if not isinstance(fields, list) or not all(type(n) is str and "." not in n for n in fields):
        return Source(collection, False, False)
    declared = set(binding.root.names.values()).difference(*(s.aliases for s in binding.specials))
    return Source(collection, True, bool(declared) and declared <= set(fields))


def part_reader[T](
    collection: Collection, binding: Binding[T], fields: Any
) -> Callable[[Document], T]:
    """Return a function that builds and tracks partial instances."""
    name, parts = collection.name, sampler_of(collection).parts
    source = _source_of(name, binding, fields)

    def read(document: Document) -> T:
        instance = binding.part(name, document)
        if (names := getattr(instance, _FIELDS_SET, None)) is not None:
            object.__setattr__(instance, _FIELDS_SET, names := _FieldsSet(names))
        try:
            _track(instance if names is None else names, source, document.id)
        except TypeError:  # a dict, or a class with slots
            parts.pop(document.id, None)
            parts[document.id] = source, document.id, instance
            if len(parts) > PARTS_MAX:
                parts.popitem(last=False)
        return instance

    return read


def has_entire_fields(value: Any) -> bool:
    """Whether a partial instance records which fields were read, and none was read in part."""
    origin = _origin_of(value)
    return hasattr(value, _FIELDS_SET) and origin is not None and origin[0].is_shallow


def check_overwrite(
    collection: Collection, binding: Binding[Any], target: str | None, value: Any
) -> None:
    """Raise SchemaError if a partial instance would overwrite the fields that it lacks.

    `target` is the id of the document that is written, or None if a filter selects it.
    """
    origin = _origin_of(value)
    if origin is None and type(target) is str:
        kept = sampler_of(collection).parts.get(target)
        origin = kept if kept and kept[2] is value else None
    if origin is None:
        is_partial = binding.is_part(value)
    else:
        source, own, _ = origin
        is_partial = (
            source.collection == collection.name
            and target in (None, own)
            and not source.is_complete
            and not (source.is_shallow and _was_completed(binding, value))
        )
    if is_partial:
        raise SchemaError(
            f"cannot write to {collection.name!r}: the instance was read with fields=, and would "
            "reset the other fields to their defaults",
            effect=NOTHING_CHANGED,
            remedy="Read the entire document, or pass the fields to change to update()",
        )


def _was_completed(binding: Binding[Any], value: Any) -> bool:
    """Whether the application has set all the fields that an instance was read without."""
    if type(value) is dict:
        return value.keys() >= binding.root.names.keys()
    names = getattr(value, _FIELDS_SET, None)
    return (
        names is not None and names >= type(value).model_fields.keys() and value.model_extra is None
    )
