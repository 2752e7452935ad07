"""Delivers a KeyboardInterrupt at an exact step of a call."""

import _thread
import gc
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def interrupting_signal(handler=signal.default_int_handler, number=signal.SIGUSR1) -> Iterator[int]:
    """Provide a signal whose handler raises, by default KeyboardInterrupt."""
    before = signal.signal(number, handler)
    gc.disable()  # an exception in a garbage collector callback would be swallowed
    try:
        yield number
    finally:
        gc.enable()
        gc.collect()  # collect this test's garbage before the next test
        signal.signal(number, before)


def interrupt_after(steps: int, number: int) -> None:
    """Deliver a signal after `steps` steps. Each call and each return is one step.

    The interpreter checks for signals at calls and loops. It must find this one in the code under
    test, not in the profile function. So a single `for` iteration both removes the profile function
    and raises the signal.
    """
    before = iter(range(steps))
    arrival = zip(map(sys.setprofile, [None]), map(_thread.interrupt_main, [number]))

    def step(frame, event, argument):
        for _ in before:
            return
        for _ in arrival:
            return

    sys.setprofile(step)
