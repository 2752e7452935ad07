"""The defaults of queue arguments. `VelocityDB` needs them before it imports the queue."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:  # the default keeps a bare `Queue` valid, but `typing` has it only from 3.13
    import typing_extensions

    Body = typing_extensions.TypeVar("Body", default=Any)
else:
    Body = TypeVar("Body")


class Default(int):
    """A default that a setting stored with the queue overrides, unlike an argument."""


class _Unchanged:
    def __repr__(self) -> str:
        return "..."


LEASE, MAX_ATTEMPTS = Default(30), Default(5)  # as in queue/states.c
KEEP = DELAY = Default(0)
UNCHANGED: Any = _Unchanged()
