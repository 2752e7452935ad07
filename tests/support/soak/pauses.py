"""How long the engine kept a caller waiting, told from what the machine and the GIL did meanwhile.

A call that took CPU time is the engine's work: its pause is at least that. Of the rest of its wall time
two parts are not the engine's: the kernel had no processor for a thread of this process, be it the caller or
one that had the lock it waited for (schedstat says for how long), and another thread had the GIL. For the
latter a witness thread sleeps and reads the clock, nothing else: while it is late, a call that is late as well
proves nothing. What is left is a wait for the disk, or a lock kept for no good reason. And a virtual machine's
host stops its processors when others want them: the clock of a thread that runs goes on then.
All parts are taken off in full also where they overlap, and for all threads, so that a pause is a lower bound.
"""

from __future__ import annotations

import contextlib
import math
import os
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from support.waiting import join

TICK = 0.005  # seconds the witness sleeps
LATE = 0.001  # seconds; less is not worth keeping
SLOW = 0.005  # seconds; a quicker call has no pause to explain
KEPT = 50_000  # late ticks of one round, and a bound on them
TASKS = "/proc/self/task"
MACHINE = "/proc/stat"

Waits = dict[int, float]  # thread -> seconds without a processor since it began


def waits() -> Waits:
    """Of all threads of this process; none where the kernel does not say: pauses then look longer than they were."""
    found = {}
    for thread in os.listdir(TASKS) if os.path.isdir(TASKS) else ():
        with contextlib.suppress(OSError):
            file = os.open(f"{TASKS}/{thread}/schedstat", os.O_RDONLY)
            try:
                found[int(thread)] = int(os.read(file, 64).split()[1]) / 1e9
            finally:
                os.close(file)
    return found


def waited(before: Waits, after: Waits, but: int | None = None) -> float:
    """Seconds in which threads, `but` one, waited for a processor between the two; inf when one has ended: who knows."""
    if before.keys() - after.keys():
        return math.inf
    return sum(after[thread] - before.get(thread, 0.0) for thread in after if thread != but)


def stolen() -> float:
    """Seconds that the host took from all processors of this virtual machine since it began."""
    if not os.path.exists(MACHINE):
        return 0.0
    with open(MACHINE) as file:
        return int(file.readline().split()[8]) / os.sysconf("SC_CLK_TCK")


def overlap(ranges: Iterable[tuple[float, float]], start: float, end: float) -> float:
    """How much of start to end these ranges, which do not overlap each other, cover."""
    return sum(max(0.0, min(end, last) - max(start, first)) for first, last in ranges)


class Witness:
    """Knows when a thread that does nothing could not run, and of each thread how long it could not."""

    def __init__(self) -> None:
        self._late: deque[tuple[float, float]] = deque(maxlen=KEPT)  # from, to
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)
        self.longest = 0.0
        self.begin(time.perf_counter())

    def begin(self, now: float) -> None:
        """A tick."""
        self._due = now + TICK
        self.waits, self.stolen = waits(), stolen()

    def end(self, now: float) -> None:
        if now - self._due > LATE:
            self._late.append((self._due, now))
            self.longest = max(self.longest, now - self._due)

    def _watch(self) -> None:
        while not self._stopping.is_set():
            time.sleep(TICK)
            now = time.perf_counter()
            self.end(now)
            self.begin(now)

    def __enter__(self) -> Witness:
        self._thread.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self._stopping.set()
        join(self._thread)

    def late_within(self, start: float, end: float) -> float:
        """Seconds of this time in which the witness was late, also if it still is."""
        return overlap([*self._late, (self._due, end)], start, end)

    def waited_since(self, before: Waits) -> float:
        """Seconds in which other threads waited for a processor since `waits` was `before`."""
        return waited(before, waits(), self._thread.native_id)


@dataclass
class Pause:
    """A call that took long. All in seconds."""

    verb: str
    wall: float
    cpu: float
    no_processor: float  # of all threads
    witness: float
    stolen: float  # of all processors

    @property
    def engine(self) -> float:
        pause = max(self.cpu, self.wall - self.no_processor - self.witness)
        return max(0.0, pause - self.stolen)

    def __str__(self) -> str:
        parts = (self.engine, self.wall, self.cpu, self.no_processor, self.witness, self.stolen)
        ms = [f"{1e3 * seconds:.1f}" for seconds in parts]
        text = (
            "{}: {} ms (wall {}, CPU {}, no processor {}, witness late {}, stolen by the host {})"
        )
        return text.format(self.verb, *ms)


@dataclass
class Stopwatch:
    """Times the calls of one thread. It belongs to that thread."""

    witness: Witness
    calls: int = 0
    slowest: dict[str, Pause] = field(default_factory=dict)  # by verb

    def time(self, verb: str, call: Callable[..., Any], *args: Any, **more: Any) -> Any:
        """call(*args, **more); also when it raises."""
        before, stolen_before = self.witness.waits, self.witness.stolen
        cpu, start = time.thread_time(), time.perf_counter()
        try:
            return call(*args, **more)
        finally:
            end, spent = time.perf_counter(), time.thread_time() - cpu
            self.calls += 1
            if end - start > SLOW:
                waited = self.witness.waited_since(before)
                late = self.witness.late_within(start, end)
                taken = stolen() - stolen_before
                self._keep(Pause(verb, end - start, spent, waited, late, taken))

    def _keep(self, pause: Pause) -> None:
        before = self.slowest.get(pause.verb)
        if before is None or pause.engine > before.engine:
            self.slowest[pause.verb] = pause
