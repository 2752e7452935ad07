"""Threads that start together and propagate their exceptions to the test."""

import gc
import itertools
import os
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

from support.waiting import DEADLINE, eventually, join


def run_threads(work: Callable[[int], Any], count: int) -> list[Any]:
    """Run work(0), work(1), … concurrently. Return their results, or raise the first exception."""
    results: list[Any] = [None] * count
    errors: list[BaseException] = []
    start = threading.Barrier(count)

    def run(number: int) -> None:
        try:
            start.wait(DEADLINE)
            results[number] = work(number)
        except BaseException as error:
            errors.append(error)

    interval = sys.getswitchinterval()
    sys.setswitchinterval(0.0005)  # change threads often
    try:
        threads = [
            threading.Thread(target=run, args=(number,), daemon=True) for number in range(count)
        ]
        for thread in threads:
            thread.start()
        for thread in threads:
            join(thread)
    finally:
        sys.setswitchinterval(interval)
    if errors:
        raise errors[0]
    return results


def thread_ids() -> set[int]:
    """Return the ids of this process's threads, including the core's. Linux only.

    Compare ids, not counts: a thread of an earlier test can exit at any time. Wait for an id to
    disappear, since the kernel may still list a thread that has been joined.
    """
    return set(map(int, os.listdir("/proc/self/task")))


def active_functions() -> set[tuple[str, str]]:
    """Return the module and the name of each function that a thread of this process is in.

    A garbage collection within `f_back` would let the frame's thread run on.
    """
    functions, was_enabled = set(), gc.isenabled()
    gc.disable()
    try:
        for frame in sys._current_frames().values():
            while frame is not None:
                functions.add((frame.f_globals.get("__name__", ""), frame.f_code.co_name))
                frame = frame.f_back
    finally:
        if was_enabled:
            gc.enable()
    return functions


@contextmanager
def running(*works: Callable[[], Any]) -> Iterator[None]:
    """Run each function in its own thread. The block must make them return."""
    threads = [threading.Thread(target=work) for work in works]
    for thread in threads:
        thread.start()
    yield
    for thread in threads:
        join(thread)


@contextmanager
def repeating(write: Callable[[int], Any]) -> Iterator[list[Any]]:
    """Call write(0), write(1), … in a thread during the block. Yield the list of their results."""
    results, stop = [], threading.Event()

    def repeat() -> None:
        for number in itertools.count():
            results.append(write(number))
            if stop.wait(0.0001):
                return

    with ThreadPoolExecutor(1) as thread:
        repeated = thread.submit(repeat)
        try:
            eventually(lambda: results or repeated.done(), every=0.0001)
            yield results
        finally:
            stop.set()
        repeated.result(DEADLINE)
