"""Protects multi-step changes, such as storing an index and its definition, from signals."""

import _thread
import functools
import threading
from collections.abc import Callable
from typing import Any

from velocity._core.limits import Limits, remaining

# Seconds. A signal does not end a wait if it arrives just before it, or in another thread.
SIGNAL_POLL = 0.05


def uninterrupted[**P, T](
    change: Callable[P, T], on_interrupt: Callable[[], object] | None = None
) -> Callable[P, T]:
    """Make a function run to completion, even if a signal handler (Ctrl-C) raises.

    Handlers run only in the main thread, so a call from there is moved to a new thread. A handler
    therefore never interrupts the holder of a lock that the function takes. Its exception is raised
    after the function has finished. `on_interrupt` is called at once, and may make it finish early.
    """

    @functools.wraps(change)
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        if threading.get_ident() != threading.main_thread().ident:
            return change(*args, **kwargs)
        outcome: list[tuple[Any, BaseException | None]] = []
        claimed, done = threading.Lock(), threading.Lock()
        done.acquire()

        def run() -> None:
            if claimed.acquire(blocking=False):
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
                elif on_interrupt is not None:
                    on_interrupt()
                while not done.acquire(timeout=SIGNAL_POLL):
                    pass
            except BaseException as error:
                # The function has not started, and now never will.
                if claimed.acquire(blocking=False):
                    if isinstance(error, RuntimeError):  # no new threads at interpreter shutdown
                        return change(*args, **kwargs)
                    raise
                interrupt = error
        result, failure = outcome.pop()
        try:
            if interrupt or failure:
                raise interrupt or failure  # type: ignore[misc]
            return result  # type: ignore[no-any-return]
        finally:
            interrupt = failure = None  # break the reference cycle with this frame

    return call


def stoppable[**P, T](change: Callable[P, T]) -> Callable[P, T]:
    """Like `uninterrupted`, but the function stops at its next check of the limits."""

    @functools.wraps(change)
    def call(*args: P.args, **kwargs: P.kwargs) -> T:
        limits = Limits(remaining())  # those of the caller do not apply to another thread
        return uninterrupted(limits.run, limits.cancel)(change, *args, **kwargs)

    return call
