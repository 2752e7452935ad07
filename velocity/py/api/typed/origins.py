"""Keeps instances that were read with `fields` from erasing the other fields of their documents.

An instance is tracked by a weak reference, and a pydantic model passes that on to its copies. Other
copies, and instances without weak references, can only be recognized by their values.
"""

import weakref
from collections.abc import Callable
from contextlib import suppress
from dataclasses import MISSING
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity._core.errors import NOTHING_CHANGED, SchemaError
from velocity._core.usage import warn_application
from velocity.py.api.checks.sampling import Sampler
from velocity.py.schema.binding import Binding
from velocity.py.schema.places import stored_names

PARTS_MAX = 4096  # documents of a collection whose last partial read is remembered
TEXT_MAX = 256  # characters of a string that is remembered

_FIELDS_SET = "__pydantic_fields_set__"
_PROBLEM = "read with fields=, and would reset the other fields to their defaults"
_REMEDY = "Read the entire document, or pass the fields to change to update()"


class Source(NamedTuple):
    """A query with `fields`."""

    collection: str
    identity: object  # shared by a database's handles of it; None if the query has deleted
    is_shallow: bool  # whether each field was read entirely or not at all
    is_complete: bool  # whether the instances have all declared fields nevertheless


# By id(), because instances need not be hashable: the source, the document's id, and a reference.
TRACKED: dict[int, tuple[Source, str, weakref.ref[Any]]] = {}


def _track(value: Any, source: Source, own: str) -> None:
    key, forget = id(value), TRACKED.pop
    with suppress(TypeError):  # a dict, or a class with slots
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


class _Part(NamedTuple):
    """The values of a partial instance, by attribute."""

    kind: type
    strings: dict[str, str]  # that were read; a copy has the same objects, another read has not
    defaults: dict[str, Any]  # of the fields that were not read

    @classmethod
    def of(cls, instance: Any, document: Document, attributes: dict[str, str]) -> _Part:
        part = cls(type(instance), {}, {})
        for name, attribute in attributes.items():
            value = _value_of(instance, attribute)
            if name not in document:
                part.defaults[attribute] = value
            elif type(value) is str and 1 < len(value) <= TEXT_MAX:  # Python shares shorter ones
                part.strings[attribute] = value
        return part

    def resembles(self, value: Any, is_shallow: bool) -> bool:
        """Whether a value seems to be this instance or a copy, and still lacks fields."""
        if type(value) not in (self.kind, dict):
            return False
        pairs = ((_value_of(value, name), each) for name, each in self.strings.items())
        shared = [own is each for own, each in pairs if _is_equal(own, each)]
        unset = [_is_equal(_value_of(value, name), each) for name, each in self.defaults.items()]
        if shared:
            return all(shared) and (any(unset) or not is_shallow)
        return bool(unset) and all(unset)


def _value_of(instance: Any, attribute: str) -> Any:
    if type(instance) is dict:
        return instance.get(attribute, MISSING)
    return getattr(instance, attribute, MISSING)


def _is_equal(a: Any, b: Any) -> bool:
    return a is b or (type(a) is type(b) and (a == b) is True)  # arrays compare by element


def _source_of(collection: str, identity: object, binding: Binding[Any], fields: Any) -> Source:
    """Describe a query, given the stored form of its `fields`."""
    if isinstance(fields, dict) and all(isinstance(each, int) for each in fields.values()):
        fields = [name if kept else f"-{name}" for name, kept in fields.items()]
    if not isinstance(fields, list) or not all(type(n) is str and "." not in n for n in fields):
        return Source(collection, identity, False, False)
    declared = set(binding.root.names.values()).difference(*(s.aliases for s in binding.specials))
    return Source(collection, identity, True, bool(declared) and declared <= set(fields))


def part_reader[T](
    collection: str, sampler: Sampler, binding: Binding[T], fields: Any, removes: bool
) -> Callable[[Document], T]:
    """Return a function that builds and tracks partial instances."""
    source = _source_of(collection, None if removes else sampler, binding, fields)
    specials = {each.attribute for each in binding.specials}
    attributes = {
        name: own for name, own in stored_names(binding.model).items() if own not in specials
    }

    def read(document: Document) -> T:
        instance = binding.part(collection, document)
        if (names := getattr(instance, _FIELDS_SET, None)) is not None:
            object.__setattr__(instance, _FIELDS_SET, names := _FieldsSet(names))
            _track(names, source, document.id)
            return instance
        _track(instance, source, document.id)
        if not (source.is_complete or binding.version or binding.revision):
            sampler.parts.pop(document.id, None)
            sampler.parts[document.id] = source, _Part.of(instance, document, attributes)
            if len(sampler.parts) > PARTS_MAX:
                sampler.parts.popitem(last=False)
        return instance

    return read


def is_shallow(value: Any) -> bool:
    """Whether the fields that an instance was read with have their entire values."""
    return (origin := _origin_of(value)) is not None and origin[0].is_shallow


def check_overwrite(
    collection: str,
    sampler: Sampler,
    binding: Binding[Any],
    target: str | None,
    value: Any,
    merges: bool = False,
) -> None:
    """Raise SchemaError if a partial instance would overwrite its document, and warn if it may.

    `target` is the id of the document that is written, or None if a filter selects it. A write that
    `merges` keeps the fields that a dict lacks.
    """
    if (origin := _origin_of(value)) is not None:
        source, own, _ = origin
        if source.is_complete or source.collection != collection or target not in (None, own):
            return
        if source.is_shallow and _was_completed(value):
            return
        if source.identity is sampler and target == own:
            problem = (
                f"cannot write document {own!r} in {collection!r}: the instance was {_PROBLEM}"
            )
            raise SchemaError(problem, effect=NOTHING_CHANGED, remedy=_REMEDY)
    if origin or binding.is_part(value):
        warn_application(f"the instance was {_PROBLEM}. {_REMEDY}")
    elif type(target) is str and (last := sampler.parts.get(target)):
        source, part = last
        if not (merges and type(value) is dict) and part.resembles(value, source.is_shallow):
            warn_application(f"the instance seems to have been {_PROBLEM}. {_REMEDY}")
            sampler.parts.pop(target, None)


def _was_completed(value: Any) -> bool:
    """Whether the application has set all the fields that a pydantic instance was read without."""
    names = getattr(value, _FIELDS_SET, None)
    return (
        names is not None and names >= type(value).model_fields.keys() and value.model_extra is None
    )
