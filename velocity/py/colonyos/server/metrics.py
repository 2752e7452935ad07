"""The Prometheus metrics of a ColonyOS server. A request only increments two numbers."""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import accumulate
from typing import Any

from velocity._core.errors import VelocityError
from velocity.py.colonyos.adapter import ColonyOSAdapter

PREFIX = "velocity_colonyos"
# Seconds.
BOUNDS = (0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10, 60)
STATES = ("waiting", "running", "successful", "failed", "cancelled")


class ServerMetrics:
    """A collector. The event loop records, and any thread may collect."""

    def __init__(self, adapter: ColonyOSAdapter) -> None:
        self._adapter = adapter
        self._requests: Counter[tuple[str, int, int]] = Counter()  # by type, status and bucket
        self._seconds: defaultdict[str, float] = defaultdict(float)
        self._gauges: list[tuple[str, str, Callable[[], float]]] = []
        self.timer_failures: dict[str, int] = {}

    def add_gauge(self, name: str, help: str, value: Callable[[], float]) -> None:
        self._gauges.append((name, help, value))

    def record(self, type: str, status: int, seconds: float) -> None:
        """Count a request. `type` must come from a fixed set, not from the client."""
        self._requests[type, status, bisect_left(BOUNDS, seconds)] += 1
        self._seconds[type] += seconds

    def collect(self) -> Iterator[Any]:
        from prometheus_client import core  # slow to import

        yield from self._request_families(core)
        for name, help, value in self._gauges:
            yield core.GaugeMetricFamily(f"{PREFIX}_{name}", help, value=value())
        failures = core.CounterMetricFamily(
            f"{PREFIX}_timer_failures", "Failed runs of a timer.", labels=["timer"]
        )
        for name, count in dict(self.timer_failures).items():
            failures.add_metric([name], count)
        yield failures
        processes = core.GaugeMetricFamily(
            f"{PREFIX}_processes", "Number of processes in all colonies.", labels=["state"]
        )
        with suppress(VelocityError):  # the cluster has no majority
            for state in STATES:
                processes.add_metric([state], getattr(self._adapter, f"count_{state}_processes")())
            yield processes
            suspended = core.GaugeMetricFamily(
                f"{PREFIX}_suspended", "Crons and generators that cannot run.", labels=["kind"]
            )
            for kind in ("cron", "generator"):
                count = self._adapter.db[f"{kind}s"].count({"suspended": {"$gt": ""}})
                suspended.add_metric([kind], count)
            yield suspended

    def _request_families(self, core: Any) -> Iterator[Any]:
        counts: Counter[tuple[str, str]] = Counter()
        buckets: defaultdict[str, list[int]] = defaultdict(lambda: [0] * (len(BOUNDS) + 1))
        for (type, status, bucket), count in dict(self._requests).items():
            counts[type, str(int(status))] += count
            buckets[type][bucket] += count
        requests = core.CounterMetricFamily(
            f"{PREFIX}_requests", "Answered requests to /api.", labels=["type", "status"]
        )
        for labels, count in sorted(counts.items()):
            requests.add_metric(labels, count)
        yield requests
        latency = core.HistogramMetricFamily(
            f"{PREFIX}_request_seconds",
            "Time to answer a request in seconds, including the wait of a long poll.",
            labels=["type"],
        )
        for type, row in sorted(buckets.items()):
            cumulated = list(zip([*map(str, BOUNDS), "+Inf"], accumulate(row), strict=True))
            latency.add_metric([type], cumulated, self._seconds.get(type, 0.0))
        yield latency
