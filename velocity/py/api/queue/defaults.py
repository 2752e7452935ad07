"""The defaults of queue arguments."""

from typing import Any

from velocity.py.config.values import Default


class _Unchanged:
    def __repr__(self) -> str:
        return "..."


DELAY = Default(0)
UNCHANGED: Any = _Unchanged()
