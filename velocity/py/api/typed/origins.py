"""Keeps instances that were read with `fields` from erasing the other fields of their documents."""

from __future__ import annotations

import weakref
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple, TypeVar

from velocity._core.document import Document
from velocity._core.errors import NOTHING_CHANGED, SchemaError
from velocity._core.usage import warn_application
from velocity.py.schema.binding import Binding

T = TypeVar("T")

_PROBLEM = "the instance was read with fields=, and would reset the other fields to their defaults"
_REMEDY = "Read the entire document, or pass the fields to change to update()"


class Source(NamedTuple):
    """A query with `fields`."""

    collection: str
    identity: object  # shared by a database's handles of it; None if the query has deleted
    is_shallow: bool  # whether each field was read entirely or not at all
    is_complete: bool  # whether the instances have all declared fields nevertheless


# By id(), because instances need not be hashable: the source, the document's id, and a reference.
TRACKED: dict[int, tuple[Source, str, weakref.ref[Any]]] = {}


def _source_of(collection: str, identity: object, binding: Binding[Any], fields: Any) -> Source:
    """Describe a query, given the stored form of its `fields`."""
    if isinstance(fields, dict) and all(isinstance(each, int) for each in fields.values()):
        fields = [name if kept else f"-{name}" for name, kept in fields.items()]
    if not isinstance(fields, list) or not all(type(n) is str and "." not in n for n in fields):
        return Source(collection, identity, False, False)
    declared = set(binding.root.names.values()).difference(*(s.aliases for s in binding.specials))
    return Source(collection, identity, True, bool(declared) and declared <= set(fields))


def part_reader(
    collection: str, identity: object, binding: Binding[T], fields: Any
) -> Callable[[Document], T]:
    """Return a function that builds partial instances, and tracks them while they exist."""
    source, forget = _source_of(collection, identity, binding, fields), TRACKED.pop

    def read(document: Document) -> T:
        key = id(instance := binding.part(collection, document))
        with suppress(TypeError):  # a dict, or a class with slots
            TRACKED[key] = source, document.id, weakref.ref(instance, lambda _: forget(key, None))
        return instance

    return read


def is_shallow(value: Any) -> bool:
    """Whether the fields that an instance was read with have their entire values."""
    return id(value) in TRACKED and TRACKED[id(value)][0].is_shallow


def check_overwrite(
    collection: str, identity: object, binding: Binding[Any], target: str | None, value: Any
) -> None:
    """Raise SchemaError if a partial instance would overwrite its document, and warn if it may.

    `target` is the id of the document that is written, or None if a filter selects it.
    """
    if (origin := TRACKED.get(id(value))) is not None:
        source, own, _ = origin
        if source.is_complete or source.collection != collection or target not in (None, own):
            return
        if source.identity is identity and target == own:
            problem = f"cannot write document {own!r} in {collection!r}: {_PROBLEM}"
            raise SchemaError(problem, effect=NOTHING_CHANGED, remedy=_REMEDY)
    elif not binding.is_part(value):
        return
    warn_application(f"{_PROBLEM}. {_REMEDY}")
