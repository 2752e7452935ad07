"""The threads that call the database, so that the event loop never waits for a disk or a peer."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from functools import partial
from queue import SimpleQueue
from typing import Any, TypeVar

from velocity.py.cluster.node.request_scope import RequestScope

T = TypeVar("T")

THREADS = 32  # concurrent writes share a sync or a Raft round


class _Call(asyncio.Future[Any]):
    function: Callable[[], Any] | None

    def cancel(self, msg: Any = None) -> bool:
        self.function = None  # frees the request's body, although the call stays in the queue
        return super().cancel(msg)


class Workers:
    """A thread pool for one event loop. A call costs less than with `run_in_executor`.

    Leaving its `with` block waits for the calls that have not been cancelled.
    """

    def __init__(self) -> None:
        self.pending = 0  # calls that are queued or running
        self._loop = asyncio.get_running_loop()
        self._queue: SimpleQueue[_Call | None] = SimpleQueue()
        self._threads: list[threading.Thread] = []

    def run(self, function: Callable[..., T], *arguments: Any) -> asyncio.Future[T]:
        """Call a function in a thread. Once it has begun, cancellation does not stop it.

        On a cluster node, the function's reads share one read barrier.
        """
        if len(self._threads) <= min(self.pending, THREADS - 1):
            thread = threading.Thread(target=self._work, name="velocity-colonyos")
            thread.start()
            self._threads.append(thread)
        call = _Call(loop=self._loop)
        call.function = partial(RequestScope().run, function, *arguments)
        self.pending += 1
        self._queue.put(call)
        return call

    def __enter__(self) -> Workers:
        return self

    def __exit__(self, *error: object) -> None:
        for _ in self._threads:
            self._queue.put(None)
        for thread in self._threads:
            thread.join()

    def _work(self) -> None:
        while (call := self._queue.get()) is not None:
            self._loop.call_soon_threadsafe(self._finish, call, *_outcome(call))
            del call  # an idle thread must not keep a reply

    def _finish(self, call: _Call, result: Any, error: Exception | None) -> None:
        self.pending -= 1
        if call.cancelled():
            return
        if error is None:
            call.set_result(result)
        else:  # a future refuses StopIteration
            call.set_exception(RuntimeError(error) if isinstance(error, StopIteration) else error)


def _outcome(call: _Call) -> tuple[Any, Exception | None]:
    function, call.function = call.function, None
    try:
        return None if function is None else function(), None
    except Exception as error:
        return None, error
