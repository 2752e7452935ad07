"""Recorder: keeps the history of queues and their topics, in bounded time and memory."""

import threading
import time
from contextlib import suppress
from itertools import islice
from typing import Any

from velocity._core.errors import UnavailableError, VelocityError
from velocity._core.loggers import logger
from velocity._core.waiting import steady_clock
from velocity.py.api.queue import listing
from velocity.py.api.queue.queue import Queue
from velocity.py.monitoring.queues import STATES, queue_figures
from velocity.py.tools.console.history import History, Point, Sample
from velocity.py.tools.console.queues.throughput import OUTCOMES, Meter, Reading
from velocity.py.tools.console.sources import Source

INTERVAL = 2.0  # seconds between samples
PAUSE_FACTOR, PAUSE_MAX = 10, 30.0  # after a slow sample, the pause is this many times as long
SERIES_MAX = 100
METERS_MAX = 16  # each may have a connection
IDLE = 600.0  # seconds without jobs or views, after which a series gives way to another
_COUNTERS = *OUTCOMES, "measured", "estimated"  # the last two are seconds

Key = tuple[str, str | None]  # a queue, and a topic or None for all


class _Series:
    def __init__(self) -> None:
        self.history = History((*STATES, "oldest_age"), {name: name for name in _COUNTERS})
        self.used = self._sampled = steady_clock()
        self.viewed = 0.0
        self._counters = dict.fromkeys(_COUNTERS, 0.0)

    def add(self, queue: Queue, topic: str | None, reading: Reading | None, now: float) -> None:
        figures, seconds = queue_figures(queue, topic), now - self._sampled
        added = {}
        if reading is not None:
            added = {outcome: reading.total(topic, outcome) for outcome in OUTCOMES}
            times = {"measured": seconds, "estimated": seconds * reading.is_estimate}
            for name, amount in (added | times).items():
                self._counters[name] += amount
        if any((figures | added).values()):
            self.used = now
        self._sampled = now
        self.history.add(Sample(now, None, figures | self._counters, {}))


class Recorder:
    """Thread-safe. It reads nothing until it is started, or a history is requested."""

    def __init__(self, source: Source) -> None:
        self._source, self._db = source, source.subject.db
        self._lock, self._closing = threading.Lock(), threading.Event()
        self._series: dict[Key, _Series] = {}
        self._meters: dict[str, Meter] = {}  # only the thread uses them
        self._thread = threading.Thread(target=self._run, name="velocity-queues", daemon=True)

    def start(self) -> None:
        with self._lock:
            if self._thread.ident is None:
                self._thread.start()

    def close(self, timeout: float) -> None:
        self._closing.set()
        if self._thread.is_alive():
            self._thread.join(timeout)

    def history(self, key: Key, range: str) -> dict[str, Any]:
        """Return the points of a range. From now on this series is recorded, even at the limit."""
        with self._lock:
            if key not in self._series and len(self._series) >= SERIES_MAX:
                del self._series[min(self._series, key=lambda each: self._series[each].viewed)]
            series = self._series.setdefault(key, _Series())
            series.used = series.viewed = now = steady_clock()
        self.start()
        history = series.history.read(range, now, time.time())
        del history["operations"]
        return history | {"points": list(map(_with_rates, history["points"]))}

    def rates(self, name: str) -> dict[str | None, Point]:
        """Return the recent throughput of a queue's recorded topics."""
        points = {t: _with_rates(each.history.recent()) for t, each in self._of(name).items()}
        names = *OUTCOMES, "estimated"
        return {topic: {n: point.get(n) for n in names} for topic, point in points.items()}

    def _of(self, name: str) -> dict[str | None, _Series]:
        with self._lock:
            return {topic: each for (queue, topic), each in self._series.items() if queue == name}

    def _admit(self, keys: list[Key]) -> None:
        with self._lock:
            idle = [key for key, each in self._series.items() if steady_clock() - each.used > IDLE]
            for key in (key for key in keys if key not in self._series):
                if len(self._series) >= SERIES_MAX:
                    if not idle:
                        return
                    del self._series[idle.pop()]
                self._series[key] = _Series()

    def _run(self) -> None:
        pause, is_failing = 0.0, False
        while not self._closing.wait(pause):
            began = steady_clock()
            try:
                self._sample()
                pause, is_failing = min(PAUSE_FACTOR * (steady_clock() - began), PAUSE_MAX), False
            except Exception as error:  # recording must continue
                if not (isinstance(error, VelocityError) or is_failing):
                    logger.exception("web console: reading the queues failed")
                pause, is_failing = 0.0, True
                self._close_meters([])
                for series in self._series.copy().values():
                    series.history.interrupt()
            pause = max(pause, INTERVAL)
        self._close_meters([])

    def _sample(self) -> None:
        if (db := self._source.subject.db) is not self._db:
            self._db = db
            self._close_meters([])
        names = db.list_queues()
        self._admit([(name, None) for name in names])
        views = {n: max(s.viewed for s in found.values()) for n in names if (found := self._of(n))}
        metered = sorted(views, key=lambda name: -views[name])[:METERS_MAX]
        self._close_meters(metered)
        for name in views:
            try:
                self._sample_queue(db.queue(name, create=False), name in metered)
            except UnavailableError:  # each further queue would wait for the same timeout
                raise
            except VelocityError:
                for series in self._of(name).values():
                    series.history.interrupt()

    def _sample_queue(self, queue: Queue, is_metered: bool) -> None:
        reading = self._read_meter(queue) if is_metered else None
        now = meter.time if (meter := self._meters.get(queue.name)) else steady_clock()
        topics = [topic for topic, _ in reading.counts] if reading else []
        topics += islice(listing.topics_after(queue._jobs, ""), SERIES_MAX)
        self._admit([(queue.name, topic) for topic in topics])
        for topic, series in self._of(queue.name).items():
            series.add(queue, topic, reading, now)

    def _read_meter(self, queue: Queue) -> Reading | None:
        if meter := self._meters.get(queue.name):
            with suppress(VelocityError):
                return meter.read()
            self._meters.pop(queue.name).close()
        with suppress(VelocityError):  # as on a backend without change streams
            self._meters[queue.name] = Meter(queue)
        return None

    def _close_meters(self, kept: list[str]) -> None:
        for name in self._meters.keys() - kept:
            self._meters.pop(name).close()


def _with_rates(point: Point) -> Point:
    """Compute the rates over the part of a point's period that was measured, if there is one."""
    shown = {name: value for name, value in point.items() if name not in _COUNTERS}
    if share := point.get("measured"):
        shown |= {outcome: point[outcome] / share for outcome in OUTCOMES}
        shown["estimated"] = point["estimated"] > 0 or share < 0.999
    return shown
