"""Measures how long the engine blocked a caller, excluding delays caused by the machine or the GIL.

A call's CPU time is the engine's work, so its pause is at least that long. Two parts of the
remaining wall time are not the engine's. One is time in which a thread of this process waited for a
CPU, whether the caller or the holder of a lock that it needed; schedstat reports this. The other is
time in which another thread held the GIL. To detect that, a witness thread only sleeps and reads
the clock: while it is late, a late call proves nothing. The rest is a wait for the disk, or a lock
held for too long. The host of a virtual machine can also steal CPU time, during which the clock of
a running thread keeps advancing.

Each part is subtracted in full, for all threads and even where parts overlap, so a pause is a lower
bound.
"""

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
LATE = 0.001  # seconds; shorter delays are not recorded
SLOW = 0.005  # seconds; faster calls are not analyzed
KEPT = 50_000  # maximum number of late ticks kept per round
TASKS = "/proc/self/task"
MACHINE = "/proc/stat"

Waits = dict[int, float]  # thread -> seconds spent waiting for a CPU since it started


def waits() -> Waits:
    """Return the CPU wait time of each thread.

    If the kernel does not report it, the result is empty and pauses are overestimated.
    """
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
    """Return the seconds that all threads except `but` waited for a CPU between two samples.

    The result is inf if a thread has exited, because its wait time is unknown.
    """
    if before.keys() - after.keys():
        return math.inf
    return sum(after[thread] - before.get(thread, 0.0) for thread in after if thread != but)


def stolen() -> float:
    """Return the seconds that the host has stolen from all CPUs of this virtual machine."""
    if not os.path.exists(MACHINE):
        return 0.0
    with open(MACHINE) as file:
        return int(file.readline().split()[8]) / os.sysconf("SC_CLK_TCK")


def overlap(ranges: Iterable[tuple[float, float]], start: float, end: float) -> float:
    """Return how much of the interval from start to end these disjoint ranges cover."""
    return sum(max(0.0, min(end, last) - max(start, first)) for first, last in ranges)


class Witness:
    """Records when an idle thread could not run, and how long each thread waited for a CPU."""

    def __init__(self) -> None:
        self._late: deque[tuple[float, float]] = deque(maxlen=KEPT)  # from, to
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)
        self.longest = 0.0
        self.begin(time.perf_counter())

    def begin(self, now: float) -> None:
        """Begin a tick."""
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
        """Return the seconds of this interval in which the witness was late, or still is."""
        return overlap([*self._late, (self._due, end)], start, end)

    def waited_since(self, before: Waits) -> float:
        """Return the seconds that other threads have waited for a CPU since the sample `before`."""
        return waited(before, waits(), self._thread.native_id)


@dataclass
class Pause:
    """A slow call. All times are in seconds."""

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
        text = "{}: {} ms (wall {}, CPU {}, CPU wait {}, witness late {}, stolen by the host {})"
        return text.format(self.verb, *ms)


@dataclass
class Stopwatch:
    """Times the calls of one thread. Only that thread may use it."""

    witness: Witness
    calls: int = 0
    slowest: dict[str, Pause] = field(default_factory=dict)  # by verb

    def time(self, verb: str, call: Callable[..., Any], *args: Any, **more: Any) -> Any:
        """Return call(*args, **more), and time it even if it raises."""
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
