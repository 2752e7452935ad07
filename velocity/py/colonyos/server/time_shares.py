"""Limits each colony's share of the event loop and of the GIL."""

import asyncio
import threading
from collections import deque
from collections.abc import Callable
from time import monotonic, sleep, thread_time

# Seconds.
TURN = 0.005  # of a colony's inline calls, after which the others wait for the loop's next pass
CONTENTION = 5.0  # for which the calls of two colonies count as competing
BURST = 0.2  # by which a colony's bulk calls may be ahead of their share
PAUSE_MAX = 2.0

BULK_CPU_SHARE = 0.5


class InlineQueues:
    """Runs calls on the event loop: at once, or in later passes if their colony's turn is over."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._spent: dict[str | None, float] = {}
        self._queues: dict[str | None, deque[Callable[[], None]]] = {}

    def run(self, colony: str | None, call: Callable[[], None]) -> None:
        """The call must not raise."""
        if colony in self._queues:
            self._queues[colony].append(call)
        elif self._spent.get(colony, 0.0) > TURN:
            self._spent.clear()
            self._queues[colony] = deque([call])
            self._loop.call_soon(self._take_turn, colony)
        else:
            began = monotonic()
            call()
            self._spent[colony] = self._spent.get(colony, 0.0) + monotonic() - began

    def _take_turn(self, colony: str | None) -> None:
        queue, end = self._queues[colony], monotonic() + TURN
        queue.popleft()()
        while queue and monotonic() < end:
            queue.popleft()()
        if queue:
            self._loop.call_soon(self._take_turn, colony)
        else:
            del self._queues[colony]


class BulkPacer:
    """Pauses between a colony's bulk calls while other colonies are active.

    A thread that decodes or encodes much JSON holds the GIL for long. Without pauses, the event
    loop would wait for it several times in every request.
    """

    def __init__(self) -> None:
        self._last_colony: str | None = ""
        self._contended_until = 0.0
        self._lock = threading.Lock()
        self._paid_at: dict[str | None, float] = {}  # when each colony is within its share again

    def note_call(self, colony: str | None) -> None:
        if colony != self._last_colony:
            self._last_colony, self._contended_until = colony, monotonic() + CONTENTION

    def run[T](self, colony: str | None, function: Callable[[], T]) -> T:
        """Call a function in this worker thread, after any pause that its colony owes."""
        now = monotonic()
        pause = self._paid_at.get(colony, now) - now - BURST
        if pause > 0 and now < self._contended_until:
            sleep(pause)
        began, used = monotonic(), thread_time()
        try:
            return function()
        finally:
            self._charge(colony, began, thread_time() - used)

    def _charge(self, colony: str | None, began: float, seconds: float) -> None:
        with self._lock:
            now = monotonic()
            paid_at = max(self._paid_at.get(colony, began), began) + seconds / BULK_CPU_SHARE
            self._paid_at = {each: at for each, at in self._paid_at.items() if at > now}
            self._paid_at[colony] = min(paid_at, now + PAUSE_MAX)
