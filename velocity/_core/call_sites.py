"""Finds the line of the application that has called the library, also across an `await`."""

import sys
import warnings
from collections.abc import Container
from contextvars import Context, ContextVar, copy_context
from types import CodeType
from typing import Any, NamedTuple

_LIBRARY = ("velocity.", "contextlib", "collections.abc")


class CallSite(NamedTuple):
    file: str
    line: int
    module: str

    def warn(self, warning: Warning) -> None:
        warnings.warn_explicit(warning, type(warning), *self)

    def warn_once(self, warning: Warning) -> None:
        """Like `warn`, but the default filter shows each message only once for this line."""
        warnings.warn_explicit(warning, type(warning), *self, _shown.setdefault(self.file, {}))


_shown: dict[str, dict[Any, Any]] = {}  # the warning registry of each file
_awaited_at: ContextVar[CallSite] = ContextVar("awaited_at")


def call_site(forwarders: Container[CodeType] = ()) -> CallSite:
    frame = sys._getframe()
    while (
        (module := str(frame.f_globals.get("__name__"))).startswith(_LIBRARY)
        or frame.f_code in forwarders
    ) and frame.f_back:
        frame = frame.f_back
    site = CallSite(frame.f_code.co_filename, frame.f_lineno, module)
    return _awaited_at.get(site) if module.startswith("concurrent.") else site


def context_for_executor() -> Context:
    """Return a copy of the context, in which a thread of an executor has the current call site."""
    context = copy_context()
    context.run(_awaited_at.set, call_site())
    return context
