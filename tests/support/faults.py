"""Make a system call of the engine fail temporarily."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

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
