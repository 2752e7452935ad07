"""History: a database's figures over time, at several resolutions and in bounded memory.

A point describes the period since the previous one: rates and latencies are over that period, and
levels such as memory use are as of its end. No point spans an outage or a reset of the counters.
"""

import threading
from collections import deque
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from velocity.py.api.methods import METHODS, Access
from velocity.py.monitoring.call_stats import quantile

# Name -> seconds that the range covers, and seconds per point.
RANGES = {"5m": (300, 2), "1h": (3600, 20), "6h": (21_600, 120), "24h": (86_400, 480)}
POINTS_MAX = 400  # per range. Interruptions add points to the 180 that fill it
RECENT = 10.0  # seconds over which the figures of each operation are computed
SILENCE_MAX = 60.0  # seconds between two samples beyond which there is a gap

_COUNTED = [(method.metric, method) for method in METHODS.values() if method.metric]
_READS = {metric: method for metric, method in _COUNTED if method.access is Access.READ}
KINDS = {
    "reads": {metric for metric, method in _READS.items() if method.by_id},
    "writes": {metric for metric, _ in _COUNTED if metric not in _READS},
    "queries": {metric for metric, method in _READS.items() if not method.by_id},
    "syncs": {"sync"},
}
LEVELS = (
    "documents", "memory_usage", "index_memory", "disk_usage", "garbage_bytes", "clients", "lags",
    "nodes_alive", "nodes_down",
)  # fmt: skip
RATES = {"written": "writes", "expired": "expired", "batches": "batches"}  # of these counters
_RISING = (*RATES.values(), "cache_hits", "cache_misses")

Point = dict[str, Any]


class Sample(NamedTuple):
    """The figures and `calls` at a time of a monotonic clock. A restart changes `instance`."""

    time: float
    instance: object
    figures: Mapping[str, Any]
    calls: Mapping[str, Mapping[str, Any]]


class _Range:
    def __init__(self, seconds: int, step: int) -> None:
        self.seconds, self.step = seconds, step
        self.points: deque[Point] = deque(maxlen=POINTS_MAX)
        self.since: Sample | None = None  # the end of the last point


class History:
    """The samples of one database, or of anything else with levels and counters. Thread-safe."""

    def __init__(self, levels: Iterable[str] = LEVELS, rates: Mapping[str, str] = RATES) -> None:
        self._level_names, self._rates = levels, rates
        self._lock = threading.Lock()
        self._ranges = {name: _Range(*lengths) for name, lengths in RANGES.items()}
        self._recent: deque[Sample] = deque()  # consecutive ones
        self._last: Sample | None = None

    def interrupt(self) -> None:
        """Record that a sample has failed."""
        with self._lock:
            self._recent.clear()

    def add(self, sample: Sample) -> None:
        with self._lock:
            last, recent = self._last, self._recent
            restart = last is not None and _has_restarted(last, sample)
            if restart or (recent and not _continues(recent[-1], sample)):
                recent.clear()
            for each in self._ranges.values():
                if not recent or each.since is None:
                    first = {**self._levels(sample), "gap": True, "restart": restart}
                    each.points.extend([*self._unfinished(each.since, last), first])
                    each.since = sample
                elif sample.time - each.since.time >= each.step:
                    each.points.append(self._point(each.since, sample))
                    each.since = sample
            recent.append(sample)
            while len(recent) > 2 and sample.time - recent[1].time >= RECENT:
                recent.popleft()
            self._last = sample

    def read(self, name: str, now: float, wall_time: float) -> dict[str, Any]:
        """Return a range that ends `now`. Its times are converted so that this is `wall_time`."""
        with self._lock:
            each = self._ranges[name]
            points = [*each.points, *self._unfinished(each.since, self._last)]
            operations = _operations(self._recent[0], self._recent[-1]) if self._recent else []
        return {
            "start": wall_time - each.seconds,
            "end": wall_time,
            "step": each.step,
            "points": [
                {**point, "time": round(wall_time - (now - point["time"]), 3)}
                for point in points
                if now - point["time"] <= each.seconds
            ],
            "operations": operations,
        }

    def recent(self) -> Point:
        """Return one point for the last RECENT seconds. It is empty before the second sample."""
        with self._lock:
            return self._point(self._recent[0], self._recent[-1]) if len(self._recent) > 1 else {}

    def _unfinished(self, since: Sample | None, last: Sample | None) -> list[Point]:
        """Return the point from the last complete one to the latest sample, if there is one."""
        return [self._point(since, last)] if since and last and since is not last else []

    def _levels(self, sample: Sample) -> Point:
        return _known(
            {"time": sample.time, **{name: sample.figures.get(name) for name in self._level_names}}
        )

    def _point(self, before: Sample, after: Sample) -> Point:
        point = self._levels(after)
        for name, counter in self._rates.items():
            if (increase := _increase(before, after, counter)) is not None:
                point[name] = increase / (after.time - before.time)
        hits, misses = (_increase(before, after, name) for name in ("cache_hits", "cache_misses"))
        if hits or misses:
            point["hit_ratio"] = hits / (hits + misses)
        if after.calls:
            for kind, names in KINDS.items():
                calls = _calls(before, after, names)
                point[kind], point[f"{kind}_p99"] = calls["rate"], calls["p99"]
        return _known(point)


def _increase(before: Sample, after: Sample, name: str) -> Any:
    old, new = before.figures.get(name), after.figures.get(name)
    return None if old is None or new is None else new - old


def _has_restarted(before: Sample, after: Sample) -> bool:
    return before.instance != after.instance or (_increase(before, after, "uptime") or 0) < 0


def _continues(before: Sample, after: Sample) -> bool:
    """Counters also start again without a restart, as when a node installs a snapshot."""
    return (
        0 < after.time - before.time <= SILENCE_MAX
        and before.calls.keys() == after.calls.keys()
        and all((_increase(before, after, name) or 0) >= 0 for name in _RISING)
        and all(call["count"] >= before.calls[name]["count"] for name, call in after.calls.items())
    )


def _known(point: Point) -> Point:
    return {name: value for name, value in point.items() if value is not None}


def _calls(before: Sample, after: Sample, names: Iterable[str]) -> dict[str, float | None]:
    """Return the rate and the latencies of some calls together. Few calls may all go untimed."""
    pairs = [(before.calls[name], after.calls[name]) for name in names if name in after.calls]
    count = sum(new["count"] - old["count"] for old, new in pairs)
    added = [[max(0, b - a) for a, b in zip(old["times"], new["times"])] for old, new in pairs]
    times = [sum(bucket) for bucket in zip(*added)]
    p50, p99 = (quantile(times, part) if any(times) else None for part in (0.5, 0.99))
    return {"rate": count / (after.time - before.time), "p50": p50, "p99": p99}


def _operations(before: Sample, after: Sample) -> list[dict[str, Any]]:
    return [
        {"name": name, "count": call["count"], **_calls(before, after, [name])}
        for name, call in after.calls.items()
        if before is not after
    ]
