"""Pause or kill the database at a named step, whichever thread performs it.

The engine's pause points, "commit" and "compaction", are described in log/faults.h.
"""

import os
import signal
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager

from support.waiting import wait_until_set
from velocity._core import engine


@contextmanager
def paused(point: str, part: str = "") -> Iterator[threading.Event]:
    """Hold the engines whose path contains `part` at a point. The event is set once one is held."""
    reached, resume = threading.Event(), threading.Event()

    def hold(_point: str, path: str, *_: object) -> None:
        if part in path:
            reached.set()
            wait_until_set(resume)

    engine.file_watch(hold, point)
    try:
        yield reached
    finally:
        resume.set()
        engine.file_watch(None)


def die_at(point: str) -> None:
    """Kill this process when it reaches a point."""
    engine.file_watch(lambda *_: os.kill(os.getpid(), signal.SIGKILL), point)


def paused_raft(node) -> AbstractContextManager[object]:
    """Hold a node between two steps of Raft. Its other threads still receive and queue calls."""
    return node._drive_lock
