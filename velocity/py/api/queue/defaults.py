"""The defaults of queue arguments."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, TypeVar

from velocity.py.config.values import Default

if TYPE_CHECKING:  # the default keeps a bare `Queue` valid, but `typing` has it only from 3.13
    import typing_extensions

    Body = typing_extensions.TypeVar("Body", default=Any)
else:
    Body = TypeVar("Body")


class _Unchanged:
    def __repr__(self) -> str:
        return "..."


DELAY = Default(0)
UNCHANGED: Any = _Unchanged()
