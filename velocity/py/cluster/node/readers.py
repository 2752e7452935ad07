"""The queue of a node's linearizable reads.

Reads that wait at the same time share one read barrier, which is requested after the last of them
has arrived. Only without a live leader does each document of a quorum collection need its own.
"""

import contextlib
import threading
from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from functools import partial
from itertools import repeat
from typing import Any

from velocity._core.errors import VelocityError
from velocity._core.waiting import PendingRequest
from velocity.py.cluster.node.replies import ClientRequest, Replies
from velocity.py.cluster.raft.consensus import Consensus
from velocity.py.cluster.state.replica import Failure, Reply
from velocity.py.runtime.threads import no_op


class ServedRead(ClientRequest):
    """A client's read that has no waiting thread. `read` computes its reply."""

    __slots__ = ("read",)
    read: Callable[[], Reply]


class ReadQueue:
    def __init__(self, wake: Callable[[], None], error_for: Callable[[str], VelocityError]) -> None:
        """`wake` makes a thread call `serve`. `error_for` returns the error for a given outcome."""
        self._wake, self._error_for = wake, error_for
        self.waiting: deque[PendingRequest] = deque()
        self._lock = threading.Lock()  # held to remove calls from `waiting`
        self._requested: dict[int, list[PendingRequest]] = {}  # by barrier number
        self._shared: set[int] = set()  # the barriers that depend on the leader
        self._ready: deque[list[ServedRead]] = deque()
        self._replies = Replies(no_op)
        self.waiters = self._replies.waiters

    @property
    def busy(self) -> bool:
        return bool(self.waiting or self._requested)

    def calls(self) -> list[PendingRequest]:
        """Return the calls that may not have a reply yet. Thread-safe."""
        with self._lock:
            requested = [call for calls in self._requested.values() for call in calls]
            return [*self.waiting.copy(), *requested]

    def fail(self, calls: Sequence[PendingRequest]) -> None:
        """Reply to `calls` with an error. Thread-safe."""
        for call in calls:
            with self._lock, contextlib.suppress(ValueError):  # it already has a barrier
                self.waiting.remove(call)
        # A wait for acknowledgements follows a write that has been applied.
        outcomes = ["unknown" if type(call.payload) is int else "not-applied" for call in calls]
        self._replies.deliver(calls, [Failure(self._error_for(each)) for each in outcomes])

    def request_barriers(self, consensus: Consensus) -> None:
        """Request barriers for new reads, and cancel those of answered reads. Driver only."""
        if not self.waiting and not self._requested:
            return
        read_index = consensus.read_index
        has_leader = consensus.leader is not None and consensus.election.has_live_leader()
        by_key: defaultdict[Any, list[PendingRequest]] = defaultdict(list)
        with self._lock:
            for number, calls in list(self._requested.items()):
                if all(call.answered for call in calls):
                    del self._requested[number]
                    self._shared.discard(number)
                    read_index.cancel(number)
            while self._shared and not has_leader:
                self._requeue_quorum_reads(self._requested[self._shared.pop()])
            for _ in range(len(self.waiting)):
                call = self.waiting.popleft()
                key = None if has_leader and type(call.payload) is not int else call.payload
                by_key[key].append(call)
            for key, calls in by_key.items():
                mode = "lease" if key is None else "copies" if type(key) is int else "quorum"
                number = read_index.read(partial(self._on_barrier, calls), mode, key)
                self._requested[number] = calls
                if key is None:
                    self._shared.add(number)

    def _requeue_quorum_reads(self, calls: list[PendingRequest]) -> None:
        """Take the reads that need no leader from a barrier that is waiting for one."""
        self.waiting.extend(c for c in calls if c.payload is not None and not c.answered)
        calls[:] = [call for call in calls if call.payload is None]

    def _on_barrier(self, calls: list[PendingRequest]) -> None:
        self._replies.deliver(
            [call for call in calls if type(call) is not ServedRead], repeat(None)
        )
        if served := [call for call in calls if isinstance(call, ServedRead)]:
            self._ready.append(served)
            self._wake()

    def serve(self) -> None:
        """Execute the client reads whose barrier has completed.

        One thread calls this. It is not the driver, because reads may block on the disk.
        """
        for _ in range(len(self._ready)):
            calls = self._ready.popleft()
            self._replies.deliver(calls, [call.read() for call in calls])
