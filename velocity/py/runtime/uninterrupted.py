"""Protects changes that store several things, such as an index and its definition. Doing only half
of them would be worse than doing nothing."""

from __future__ import annotations

import _thread
import functools
import threading
from collections.abc import Callable
from typing import Any, ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


def uninterrupted(change: Callable[P, T]) -> Callable[P, T]:
    """Make a function run to its end, whatever signal handlers (Ctrl-C) raise meanwhile.

    They run in the main thread alone, so there the function gets a thread of its own, and locks
    that it takes are never held where a handler may want them. What a handler raises comes out when
    that is done.
    """

    @functools.wraps(change)
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        if threading.get_ident() != threading.main_thread().ident:
            return change(*args, **kwargs)
        outcome: list[tuple[Any, BaseException | None]] = []
        begun, done = threading.Lock(), threading.Lock()
        done.acquire()

        def run() -> None:
            if begun.acquire(blocking=False):
                try:
                    outcome.append((change(*args, **kwargs), None))
                except BaseException as error:
                    outcome.append((None, error))
                done.release()

        interrupt: BaseException | None = None
        while not outcome:
            try:
                if interrupt is None:
                    # Not a threading.Thread: an exception in one of its waits leaves it locked.
                    _thread.start_new_thread(run, ())
                done.acquire()
            except BaseException as error:
                if begun.acquire(blocking=False):  # it has not begun, and never will
                    if isinstance(error, RuntimeError):  # no thread: the interpreter is ending
                        return change(*args, **kwargs)
                    raise
                interrupt = error
        result, failure = outcome.pop()
        try:
            if interrupt or failure:
                raise interrupt or failure  # type: ignore[misc]
            return result  # type: ignore[no-any-return]
        finally:
            interrupt = failure = None  # they hold this frame, and it them

    return call
