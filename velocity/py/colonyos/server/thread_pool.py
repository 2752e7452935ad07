"""A thread pool whose queues are served in turn, so that a long one does not delay the others."""

import asyncio
import threading
from collections import Counter, deque
from collections.abc import Callable, Hashable
from queue import SimpleQueue
from typing import Any, NamedTuple

Done = Callable[[Any], None]  # receives an outcome: a result or an Exception


class Lane(NamedTuple):
    """Identifies a queue."""

    name: Hashable
    threads_max: int


class _Call(NamedTuple):
    lane: Lane
    function: Callable[[], Any]
    done: Done


class ThreadPool:
    """Used only on the event loop. A call costs less than with `run_in_executor`."""

    def __init__(self, size: int) -> None:
        self._size, self._busy = size, 0
        self._loop = asyncio.get_running_loop()
        self._waiting: dict[Lane, deque[_Call]] = {}  # the lane that was served last is last
        self._running: Counter[Lane] = Counter()
        self._started: SimpleQueue[_Call | None] = SimpleQueue()
        self._threads: list[threading.Thread] = []

    def submit(self, lane: Lane, function: Callable[[], Any], done: Done) -> None:
        """Call `function` in a thread, and then `done` on the event loop."""
        call = _Call(lane, function, done)
        if self._busy == self._size or not self._has_room(lane):
            self._waiting.setdefault(lane, deque()).append(call)
            return
        if self._busy == len(self._threads):
            thread = threading.Thread(target=self._work, name="velocity-colonyos")
            try:
                thread.start()
            except RuntimeError as error:  # at a thread limit
                done(error)
                return
            self._threads.append(thread)
        self._start(call)

    def close(self) -> None:
        for _ in self._threads:
            self._started.put(None)
        for thread in self._threads:
            thread.join()

    def _has_room(self, lane: Lane) -> bool:
        return self._running.get(lane, 0) < lane.threads_max

    def _start(self, call: _Call) -> None:
        self._busy += 1
        self._running[call.lane] += 1
        self._started.put(call)

    def _work(self) -> None:
        while (call := self._started.get()) is not None:
            self._loop.call_soon_threadsafe(self._finish, call, outcome_of(call.function))
            del call  # an idle thread must not keep a request

    def _finish(self, call: _Call, outcome: Any) -> None:
        self._busy -= 1
        self._running[call.lane] -= 1
        if not self._running[call.lane]:
            self._running.pop(call.lane)
        if self._waiting and (lane := next(filter(self._has_room, self._waiting), None)):
            queue = self._waiting.pop(lane)
            self._start(queue.popleft())
            if queue:
                self._waiting[lane] = queue
        call.done(outcome)


def outcome_of(function: Callable[[], Any]) -> Any:
    try:
        return function()
    except Exception as error:
        return error
