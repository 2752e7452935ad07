"""The results of handlers that need more from the event loop than sending a reply."""

import sys
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from velocity._core.document import Document
from velocity.py.colonyos.processes.lazy import process_of
from velocity.py.colonyos.server.thread_pool import Done
from velocity.py.colonyos.storage.store import Data
from velocity.py.colonyos.types.process import Process

LARGE_PROCESS = 256 << 10  # bytes
MANY_ATTRIBUTES = 256


class Later(NamedTuple):
    """The handler continues on the event loop, unless the client has gone.

    `start` receives a function to call with the outcome, and returns one that cancels the wait.
    """

    start: Callable[[Done], Callable[[], object]]


class Revocable(NamedTuple):
    """A result that is revoked if the client has gone. Any thread may call `revoke`."""

    value: Any
    revoke: Callable[[], object]


class LargeProcess(NamedTuple):
    """A process that is loaded and encoded as a bulk call."""

    processid: str
    load: Callable[[], Process]


def process_result(data: Data, document: Document) -> Process | LargeProcess:
    """An inline call may use this even after its first write."""
    if sys.getsizeof(document) >= LARGE_PROCESS or (
        len(data.possible_attributes)
        and data.attributes.count({"targetid": document.id}) >= MANY_ATTRIBUTES
    ):
        return LargeProcess(document.id, partial(process_of, data, document))
    return process_of(data, document)
