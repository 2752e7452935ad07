"""The logger "velocity" and its children, which print nothing unless logging is configured.

`logging` is slow to import. A program that has not imported it has no handlers, so its messages are
discarded without that import, which could otherwise occur in any thread or during exit.
"""

from __future__ import annotations

import sys
from functools import cache
from typing import TYPE_CHECKING, Any, cast

if TYPE_CHECKING:
    from logging import Logger


@cache
def _package_logger() -> Logger:
    import logging

    found = logging.getLogger("velocity")
    found.addHandler(logging.NullHandler())
    return found


def child_logger(name: str) -> Logger:
    """Return the logger "velocity.NAME"."""
    return _package_logger().getChild(name)


def _discard(*args: Any, **kwargs: Any) -> None:
    """Ignore a message."""


class _DeferredLogger:
    """The methods of the logger "velocity" that log a message."""

    def __getattr__(self, name: str) -> Any:
        if name not in ("debug", "info", "warning", "error", "exception", "critical", "log"):
            raise AttributeError(name)
        return getattr(_package_logger(), name) if "logging" in sys.modules else _discard


logger = cast("Logger", _DeferredLogger())

if "logging" in sys.modules:  # a configuration may refer to the loggers that exist
    _package_logger()
