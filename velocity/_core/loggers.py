"""The logger "velocity" and its children, which print nothing unless logging is configured.

`logging` is slow to import. A program that has not imported it has no handlers, so its messages are
discarded without that import, which could otherwise occur in any thread or during exit.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import TYPE_CHECKING, Any, cast

if TYPE_CHECKING:
    from logging import Handler, Logger

_printing: list[object] = []  # an entry for each block of `printing_warnings`


@cache
def _package_logger() -> Logger:
    import logging

    class Fallback(logging.NullHandler):
        """Does what Python would do without this handler, but only during `printing_warnings`."""

        def handle(self, record: logging.LogRecord) -> bool:
            printer = logging.lastResort
            if _printing and printer is not None and record.levelno >= printer.level:
                if _handlers_of(logging.getLogger(record.name)) == [self]:
                    printer.handle(record)
            return True

    found = logging.getLogger("velocity")
    found.addHandler(Fallback())
    return found


def _handlers_of(source: Logger) -> list[Handler]:
    parent = source.parent if source.propagate else None
    return source.handlers + ([] if parent is None else _handlers_of(parent))


@contextmanager
def printing_warnings() -> Iterator[None]:
    """Print warnings and errors to standard error, unless the program has a handler for them."""
    _package_logger()
    _printing.append(None)
    try:
        yield
    finally:
        _printing.pop()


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
