"""Waiters: lets any number of tasks wait for keys, such as topics, on a few threads.

Each thread makes one blocking wait for a set of keys. A key that it reports is offered to the
longest waiting task. If that task's attempt fails, the key is waited for again. If the task leaves,
the offer passes to the next one.

A wait cannot take on more keys, and interrupting it costs a client its connection. So while new
keys keep finding all threads in use, the last thread makes brief waits, which need no interruption.
"""

import asyncio
import contextlib
import threading
import time
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Iterable
from weakref import WeakValueDictionary

from velocity._core.engine import after_fork, detect_fork
from velocity._core.limits import Limits
from velocity.py.api.queue.state import QueueState
from velocity.py.runtime.runner import Runner

# Blocks until a time of the monotonic clock, or until it can return keys that are worth an attempt.
# It gets the keys in groups, one for each task, and need not distinguish those of a group.
Block = Callable[[QueueState, list[list[str]], float, Limits], list[str]]

WAITS_MAX = 4
BRIEF = 0.01  # seconds of a brief wait
CROWDED = 0.25  # seconds for which waits stay brief
FREE_FAILURES = 3  # attempts of a task that no pause follows
TIMER_MAX = 3600  # seconds


class _Waiter:
    """A task."""

    def __init__(self, keys: Iterable[str], end: float) -> None:
        self.keys, self.end = set(keys), end
        self.offers: set[str] = set()
        self.error: BaseException | None = None
        self.woken = asyncio.Event()

    async def has_offer(self) -> bool:
        """Wait for an offer. Return False at the deadline."""
        while (left := self.end - time.monotonic()) > 0 and not (self.offers or self.error):
            self.woken.clear()
            timer = asyncio.get_running_loop().call_later(min(left, TIMER_MAX), self.woken.set)
            try:
                await self.woken.wait()
            finally:
                timer.cancel()
        if self.error:
            raise self.error.with_traceback(None)  # other tasks raise it too
        return bool(self.offers)


class _Wait:
    """A thread's blocking call."""

    def __init__(self, keys: set[str], end: float) -> None:
        self.keys, self.end, self.limits = keys, end, Limits()
        self.wanted = keys.copy()  # those that still have a waiter
        self.is_interrupted = False

    @property
    def ends_soon(self) -> bool:
        return self.is_interrupted or self.end <= time.monotonic() + BRIEF


class Waiters:
    """Belongs to one event loop. A key with waiters is pending, in a wait, or offered to one."""

    def __init__(self, state: QueueState, block: Block, runner: Runner) -> None:
        self._state, self._block, self._runner = state, block, runner
        self._loop = asyncio.get_running_loop()
        self._by_key: dict[str, OrderedDict[_Waiter, None]] = {}
        self._pending: set[str] = set()
        self._waits: list[_Wait] = []
        self._crowded_until = 0.0

    def __contains__(self, key: str) -> bool:
        return key in self._by_key

    async def until[T](
        self, attempt: Callable[[], Awaitable[list[T]]], keys: Iterable[str], end: float
    ) -> list[T]:
        """Make an attempt after each offer. Return the first result that is not empty, if any."""
        waiter, failures = _Waiter(keys, end), 0
        try:
            self._add(waiter)
            while await waiter.has_offer():
                if result := await attempt():
                    return result
                if (failures := failures + 1) > FREE_FAILURES:  # an expired job may seem ready
                    await asyncio.sleep(BRIEF)
                self._pending |= waiter.offers
                waiter.offers.clear()
                self._cover_pending()
            return []
        finally:
            self._remove(waiter)

    def _add(self, waiter: _Waiter) -> None:
        for key in waiter.keys:
            if key not in self._by_key:
                self._by_key[key] = OrderedDict()
                self._place_of(key).add(key)
            self._by_key[key][waiter] = None
        self._cover_pending()

    def _remove(self, waiter: _Waiter) -> None:
        for key in waiter.keys:
            del self._by_key[key][waiter]
            if not self._by_key[key]:
                del self._by_key[key]
                self._place_of(key).discard(key)
            elif key in waiter.offers:
                self._offer(key)
        for wait in self._waits:
            if not (wait.wanted or wait.ends_soon):
                self._interrupt(wait)

    def _place_of(self, key: str) -> set[str]:
        return next((wait.wanted for wait in self._waits if key in wait.keys), self._pending)

    def _offer(self, key: str) -> None:
        first = next(iter(self._by_key[key]))
        first.offers.add(key)
        first.woken.set()

    def _cover_pending(self) -> None:
        """Begin a wait for the pending keys, or make sure that a thread is free soon."""
        if not self._pending:
            return
        if len(self._waits) < WAITS_MAX:
            self._begin_wait()
            return
        self._crowded_until = time.monotonic() + CROWDED
        if not any(wait.ends_soon for wait in self._waits):
            self._interrupt(min(self._waits, key=lambda wait: len(wait.wanted)))

    def _interrupt(self, wait: _Wait) -> None:
        wait.is_interrupted = True
        self._runner.start(wait.limits.cancel)  # which may free a change stream

    def _begin_wait(self) -> None:
        groups: dict[_Waiter, list[str]] = {}
        for key in self._pending:
            groups.setdefault(next(iter(self._by_key[key])), []).append(key)
        now, end = time.monotonic(), max(waiter.end for waiter in groups)
        is_brief = len(self._waits) == WAITS_MAX - 1 and now < self._crowded_until
        wait, self._pending = _Wait(self._pending, now + BRIEF if is_brief else end), set()
        self._waits.append(wait)
        try:
            args = wait, list(groups.values())
            threading.Thread(None, self._run, "velocity-aio-wait", args, daemon=True).start()
        except RuntimeError as error:
            self._end_wait(wait, error)

    def _run(self, wait: _Wait, groups: list[list[str]]) -> None:
        outcome: list[str] | BaseException
        try:
            outcome = self._block(self._state, groups, wait.end, wait.limits)
        except BaseException as error:
            outcome = [] if wait.is_interrupted else error
        with contextlib.suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._end_wait, wait, outcome)

    def _end_wait(self, wait: _Wait, outcome: list[str] | BaseException) -> None:
        self._waits.remove(wait)
        if isinstance(outcome, BaseException):
            for key in wait.wanted:
                for waiter in self._by_key[key]:
                    waiter.error = outcome
                    waiter.woken.set()
            outcome = list(wait.wanted)  # the offers pass on to tasks that arrive later
        for key in wait.wanted.intersection(outcome):
            self._offer(key)
        self._pending |= wait.wanted.difference(outcome)
        self._cover_pending()


_in_use: WeakValueDictionary[object, Waiters] = WeakValueDictionary()
after_fork(_in_use.clear)


def waiters_of(state: QueueState, block: Block, runner: Runner) -> Waiters:
    """Return the running loop's waiters of this kind for a queue."""
    detect_fork()
    key = asyncio.get_running_loop(), state, block
    return _in_use.get(key) or _in_use.setdefault(key, Waiters(state, block, runner))
