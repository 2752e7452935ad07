"""Reads that wait until their node has all that was acknowledged before them.

Those that wait together share a barrier, which is asked for after the last of them has come.
"""

from __future__ import annotations

import contextlib
import threading
from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from functools import partial
from itertools import repeat
from typing import Any

from velocity._core.errors import VelocityError
from velocity._core.waiting import Call
from velocity.py.cluster.node.replies import Replies
from velocity.py.cluster.raft.consensus import Consensus
from velocity.py.cluster.state.replica import Failure, Reply


class ServedRead(Call):
    """A client's read, for which no thread waits. read: gives its reply."""

    __slots__ = ("read",)
    read: Callable[[], Reply]


class Readers:
    def __init__(self, ready: Callable[[], None], loss: Callable[[str], VelocityError]) -> None:
        """ready: has a thread call `serve`. loss: the error of a call with that outcome."""
        self._tell_ready, self._loss = ready, loss
        self.waiting: deque[Call] = deque()
        self._taking = threading.Lock()  # held to take calls out of these
        self._asked: dict[int, list[Call]] = {}  # by the numbers of their barriers
        self._ready: deque[list[ServedRead]] = deque()
        self._replies = Replies(int)
        self.line = self._replies.line

    @property
    def busy(self) -> bool:
        return bool(self.waiting or self._asked)

    def calls(self) -> list[Call]:
        """All that may have no reply yet. Any thread."""
        with self._taking:
            asked = [call for calls in self._asked.values() for call in calls]
            return [*self.waiting.copy(), *asked]

    def lose(self, calls: Sequence[Call]) -> None:
        """Their reply is an error. Any thread."""
        for call in calls:
            with self._taking, contextlib.suppress(ValueError):  # it has a barrier
                self.waiting.remove(call)
        self._replies.give(calls, [Failure(self._loss("not-applied")) for _ in calls])

    def ask(self, consensus: Consensus) -> None:
        """The driver: have barriers for those that have come, and none for who is answered."""
        if not self.waiting and not self._asked:
            return
        leads, barriers = consensus.leads, consensus.barriers
        about: defaultdict[Any, list[Call]] = defaultdict(list)
        with self._taking:
            for number, calls in list(self._asked.items()):
                if all(call.answered for call in calls):
                    del self._asked[number]
                    barriers.forget(number)
            for _ in range(len(self.waiting)):
                call = self.waiting.popleft()
                about[None if leads and type(call.what) is not int else call.what].append(call)
            for what, calls in about.items():
                mode = "lease" if what is None else "copies" if type(what) is int else "quorum"
                self._asked[barriers.read(partial(self._pass, calls), mode, what)] = calls

    def _pass(self, calls: list[Call]) -> None:
        self._replies.give([call for call in calls if type(call) is Call], repeat(None))
        if served := [call for call in calls if isinstance(call, ServedRead)]:
            self._ready.append(served)
            self._tell_ready()

    def serve(self) -> None:
        """Read for clients. One thread, and not the driver: it may take the disk."""
        for _ in range(len(self._ready)):
            calls = self._ready.popleft()
            self._replies.give(calls, [call.read() for call in calls])
