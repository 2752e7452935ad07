"""Keeps `default`, which converts the values of documents, away from the other arguments of a call.

A document is a mapping or a model. So a duration or a container that is not inside one belongs to
the call: a time to live, or the ids, fields or operations that it is about.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, MappingView, Sequence, Set
from datetime import timedelta
from typing import Any, NamedTuple

DEPTH = 3  # of containers in an argument: operations, one operation, its collection


class Verbatim(NamedTuple):
    """A duration that is encoded without `default`."""

    duration: timedelta


def shielded(argument: Any, depth: int = DEPTH) -> Any:
    """The argument with its durations as Verbatim, and its containers as lists or tuples."""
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
    """All arguments of a call."""
    return tuple(map(shielded, args)), {name: shielded(each) for name, each in kwargs.items()}
