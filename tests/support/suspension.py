"""Suspend a large batch between two of its operations, so that a test can interleave other calls.

velocity/_core/db/yield.h describes the protocol.
"""

import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager

from support.waiting import DEADLINE, eventually
from velocity._core import engine

# Those of every batch that inserts into an indexed collection. "publish" follows the commit point.
PHASES = ("plan", "names", "reserve", "index", "slots", "blocks", "publish")


@contextmanager
def on_suspension(call: Callable[[str], object], steps: int) -> Iterator[None]:
    """Suspend batches after every `steps` steps, and run call(phase) in their thread."""
    errors = []

    def watch(_point: str, phase: str, *_: object) -> None:
        try:
            if not errors:
                call(phase)
        except BaseException as error:
            errors.append(error)

    engine.file_watch(watch, "batch")
    engine.yield_interval_set(steps)
    try:
        yield
    finally:
        engine.yield_interval_set(0)
        engine.file_watch(None)
        if errors:
            raise errors[0]


@contextmanager
def suspended(large: Callable[[], object], phase: str, steps: int = 50) -> Iterator[Future]:
    """Run a call in a thread, and hold its batch in a phase during the block.

    Yields the call's future, which is done after the block.
    """
    reached, resume = threading.Event(), threading.Event()

    def hold(current: str) -> None:
        if current == phase and not reached.is_set():
            reached.set()
            resume.wait(2 * DEADLINE)  # a call that waits for the batch reaches its deadline first

    with ThreadPoolExecutor(1) as thread, on_suspension(hold, steps):
        future = thread.submit(large)
        try:
            eventually(lambda: reached.is_set() or future.done(), every=0.0005)
            assert reached.is_set(), f"the call has no phase {phase!r}: {future.result(0)}"
            yield future
            assert not future.done()
        finally:
            resume.set()
        future.exception(DEADLINE)


def without_waiting(call: Callable[[], object]):
    """Return the result of a call, or time out if it waits for the suspended batch."""
    thread = ThreadPoolExecutor(1)
    try:
        return thread.submit(call).result(DEADLINE)
    finally:
        thread.shutdown(wait=False)
