"""The results of handlers that need more from the event loop than sending a reply."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from velocity.py.colonyos.server.thread_pool import Done


class Later(NamedTuple):
    """The handler continues on the event loop, unless the client has gone.

    `start` receives a function to call with the outcome, and returns one that cancels the wait.
    """

    start: Callable[[Done], Callable[[], object]]


class Revocable(NamedTuple):
    """A result that is revoked if the client has gone. Any thread may call `revoke`."""

    value: Any
    revoke: Callable[[], object]
    load: Callable[[], Any] | None = None  # returns the whole value, if that needs a thread
