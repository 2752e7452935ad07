"""Shields the arguments of a call from `default`, which is meant for document values only.

A document is a mapping or a model. A duration or container outside of one therefore belongs to the
call: a time to live, or a list of IDs, fields or operations.
"""

from collections.abc import Iterator, Mapping, MappingView, Sequence, Set
from datetime import timedelta
from typing import Any, NamedTuple

DEPTH = 3  # nesting in an argument: operations, one operation, its collection


class Verbatim(NamedTuple):
    """A duration that is encoded without `default`."""

    duration: timedelta


def shielded(argument: Any, depth: int = DEPTH) -> Any:
    """Return the argument with its durations as Verbatim and its containers as lists or tuples."""
    if isinstance(argument, timedelta):
        return Verbatim(argument)
    is_container = isinstance(argument, (Iterator, MappingView, Sequence, Set))
    if not depth or not is_container or isinstance(argument, (str, bytes, bytearray, memoryview)):
        return argument
    items = [shielded(each, depth - 1) for each in argument]
    return tuple(items) if isinstance(argument, tuple) else items


def shielded_call(
    args: Sequence[Any], kwargs: Mapping[str, Any]
) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """Apply `shielded` to all arguments of a call."""
    return tuple(map(shielded, args)), {name: shielded(each) for name, each in kwargs.items()}
