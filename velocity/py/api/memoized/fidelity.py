"""Checks that a result reads back with the same value and the same type, at every depth."""

from collections import defaultdict, deque
from collections.abc import Iterable, Mapping
from datetime import datetime, time, tzinfo
from functools import cached_property
from inspect import getattr_static
from typing import Any

from velocity._core.foreign import is_decimal
from velocity.py.api.memoized.identity import attributes_of

SIMPLE = frozenset({str, int, bool, bytes, type(None)})  # equal values of these are identical
_MODEL_MARKS = "__dataclass_fields__", "__struct_fields__", "__pydantic_fields__"
_SETTINGS = {defaultdict: "default_factory", deque: "maxlen"}  # equality ignores them


class UnstorableError(Exception):
    """A value of the class `kind` would not read back as it is."""

    def __init__(self, kind: type, detail: str = "") -> None:
        super().__init__(f"a value of type {kind.__name__} cannot be stored as it is{detail}")
        self.kind = kind


def check_same(own: Any, read: Any) -> None:
    """Raise UnstorableError for the first part of `own` that differs in `read`."""
    kind = type(own)
    if kind is not type(read):
        raise UnstorableError(kind, f", because it would read back as {type(read).__name__}")
    if isinstance(own, (list, tuple, deque, set, frozenset, Mapping)) and len(own) != len(read):
        raise UnstorableError(kind)
    for base, name in _SETTINGS.items():
        if isinstance(own, base) and getattr(own, name) != getattr(read, name):
            raise UnstorableError(kind, f", because it would lose its {name}")
    if isinstance(own, (list, tuple, deque)):
        _check_all(own, read)
    elif isinstance(own, Mapping):
        _check_all(own.keys(), read.keys())
        _check_all(own.values(), read.values())
    elif isinstance(own, (set, frozenset)):
        _check_all(own, map({each: each for each in read}.get, own))
    elif any(hasattr(kind, mark) for mark in _MODEL_MARKS):
        mine, theirs = _state(own), _state(read)
        if mine.keys() != theirs.keys():
            raise UnstorableError(kind)
        _check_all(mine.values(), map(theirs.get, mine))
    elif isinstance(own, (datetime, time)) and not _is_same_zone(own.tzinfo, read.tzinfo):
        raise UnstorableError(type(own.tzinfo))
    elif not _is_same_scalar(own, read):
        raise UnstorableError(kind)


def _check_all(own: Iterable[Any], read: Iterable[Any]) -> None:
    for mine, theirs in zip(own, read, strict=True):
        if not (type(mine) is type(theirs) and type(mine) in SIMPLE and mine == theirs):
            check_same(mine, theirs)


def _state(instance: object) -> dict[str, object]:
    return {
        name: value
        for name, value in attributes_of(instance).items()
        if name != "__orig_class__"  # it records how the instance was built
        and not isinstance(getattr_static(type(instance), name, None), cached_property)
    }


def _is_same_zone(own: tzinfo | None, read: tzinfo | None) -> bool:
    """Equality ignores the name of a fixed offset. Pydantic's offsets equal the standard ones."""
    if own is None or read is None or type(own) is not type(read):
        return own == read
    return own == read and own.tzname(None) == read.tzname(None)


def _is_same_scalar(own: Any, read: Any) -> bool:
    if isinstance(own, float) or is_decimal(own):  # equality ignores signs of zero and exponents
        return repr(own) == repr(read)
    if isinstance(own, (datetime, time)) and own.fold != read.fold:
        return False
    return bool(own == read)
