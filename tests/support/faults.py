"""Make a system call of the engine fail or stall temporarily."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from support.waiting import wait_until_set
from velocity._core import engine


@contextmanager
def fault(
    point: str, error: int, after: int = 0, *, once: bool = False, short: bool = False
) -> Iterator[None]:
    """Fail calls with the errno `error`, once `after` calls have succeeded.

    `point` is a fault point of fileio.h, in lower case.
    """
    engine.fault_set(point, after, error, once=once, short=short)
    try:
        yield
    finally:
        engine.fault_clear()


@contextmanager
def stalled_disk():
    """Hold every sync before it begins. Yields a list with an item for each."""
    released, syncs = threading.Event(), []

    def watch(point, path, to, done, error):
        if point == "sync" and not done:
            syncs.append(path)
            wait_until_set(released)

    engine.file_watch(watch)
    try:
        yield syncs, released.set
    finally:
        released.set()
        engine.file_watch(None)
