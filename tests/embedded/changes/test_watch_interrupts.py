"""An interrupt that a program catches loses no change, wherever in a watch it comes."""

from __future__ import annotations

import _thread
import gc
import signal
import sys

import pytest

from support.watching import drain
from velocity._core.engine import ChangeReader


@pytest.fixture
def interrupts():
    """A signal whose handler raises KeyboardInterrupt."""
    before = signal.signal(signal.SIGUSR1, signal.default_int_handler)
    gc.disable()  # what is raised in a callback of the collector's is dropped
    yield signal.SIGUSR1
    gc.enable()
    gc.collect()  # what was dropped on the way is this test's
    signal.signal(signal.SIGUSR1, before)


def interrupt_after(steps, number):
    """Let a signal arrive after so many steps; each beginning and end of a call is one.

    The interpreter looks for signals as it calls and loops. It must find this one in what is tested, not in the function
    that is told of the steps: so there one turn of a `for` takes that function off and makes the signal arrive.
    """
    before = iter(range(steps))
    arrival = zip(map(sys.setprofile, [None]), map(_thread.interrupt_main, [number]))

    def step(frame, event, argument):
        for _ in before:
            return
        for _ in arrival:
            return

    sys.setprofile(step)


def listen(watch, heard):
    """Without a call after an event was given: from there on it is not the watch's to lose. In a function of its own
    because some versions of Python let an interrupt at the end of a loop's turn past the `try` around the loop."""
    for event in watch:
        heard += [event.id]
        if event.id == "d":
            return


@pytest.mark.needs("watch")
@pytest.mark.parametrize("filter", [None, {"_id": {"$gte": "b"}}], ids=["", "with ids"])
def test_an_interrupt_anywhere_loses_nothing(filter, interrupts, users):
    watch = users.watch(filter)
    steps, interrupted = 0, True
    while interrupted:
        users.put_many((id, {}) for id in ("a", "b", "c", "d"))
        heard, interrupted = [], False
        try:
            interrupt_after(steps, interrupts)
            listen(watch, heard)
            sys.setprofile(None)
        except KeyboardInterrupt:
            interrupted = True
        heard += [event.id for event in drain(watch)]
        assert heard == (["b", "c", "d"] if filter else ["a", "b", "c", "d"]), steps
        steps += 1
    assert steps > 10


@pytest.mark.needs("internals")
def test_a_handler_may_read_the_watch_that_it_interrupts(users):
    """And a finalizer, as here: `Watch.next` waited for itself."""
    heard = []

    class Listener:
        def __del__(self):
            heard.extend(drain(watch))

    def make(*change):
        if change[1] == "u3":
            Listener()
        return change

    watch = users.watch()
    watch._reader = watch._events = ChangeReader(users, None, None, None, make)
    users.put_many((f"u{n}", {"n": n}) for n in range(9))
    heard += drain(watch)
    assert [change[1] for change in heard] == [f"u{n}" for n in range(9)]
