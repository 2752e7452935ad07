"""A caught KeyboardInterrupt loses no change, wherever it interrupts a change stream."""

import sys

import pytest

from support.interrupts import interrupt_after, interrupting_signal
from support.watching import drain
from velocity import ChangeEvent
from velocity._core.engine import ChangeReader


@pytest.fixture
def interrupts():
    with interrupting_signal() as number:
        yield number


def listen(watch, received):
    """Collect the ids of events, without a call between receiving and storing one.

    An event lost during such a call would not be the stream's fault. This is a separate function
    because some Python versions let an interrupt at the end of an iteration escape the `try` around
    the loop.
    """
    for event in watch:
        received += [event.id]
        if event.id == "d":
            return


@pytest.mark.needs("watch")
@pytest.mark.parametrize("filter", [None, {"_id": {"$gte": "b"}}], ids=["", "with ids"])
def test_an_interrupt_anywhere_loses_nothing(filter, interrupts, users):
    watch = users.watch(filter)
    steps, interrupted = 0, True
    while interrupted:
        users.put_many((id, {}) for id in ("a", "b", "c", "d"))
        received, interrupted = [], False
        try:
            interrupt_after(steps, interrupts)
            listen(watch, received)
            sys.setprofile(None)
        except KeyboardInterrupt:
            interrupted = True
        received += [event.id for event in drain(watch)]
        assert received == (["b", "c", "d"] if filter else ["a", "b", "c", "d"]), steps
        steps += 1
    assert steps > 10


@pytest.mark.needs("internals")
def test_signal_handler_can_read_the_stream_it_interrupts(users):
    """The same applies to a finalizer, as used here. `Watch.next` must not deadlock."""
    received, tokens = [], []

    class Listener:
        def __del__(self):
            received.extend(drain(watch))
            tokens.append(watch.resume_token)

    def make(*change):
        if change[1] == "u3":
            Listener()
        return ChangeEvent(*change)

    watch = users.watch()
    watch._reader = watch._events = ChangeReader(users, None, None, None, make)
    users.put_many((f"u{n}", {"n": n}) for n in range(9))
    received += drain(watch)
    assert [event.id for event in received] == [f"u{n}" for n in range(9)]
    with users.watch(since=tokens[0]) as resumed:
        assert resumed.next(0).id == "u3"
