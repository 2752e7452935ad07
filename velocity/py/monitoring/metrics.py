"""Prometheus metrics of an open database."""

from __future__ import annotations

import weakref
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import accumulate
from typing import TYPE_CHECKING, Any

from velocity._core.engine import TIME_BOUNDS
from velocity._core.errors import ConfigError, VelocityError
from velocity.py.records.results import Level, level_of
from velocity.py.runtime.aliases import spellings
from velocity.py.runtime.extras import missing_extra

if TYPE_CHECKING:
    from velocity.py.config.cluster import Member

# Metric name -> (key in stats(), help). Memory has one sample per component.
GAUGES = {
    "collections": ("collections", "Collections."),
    "documents": ("documents", "Documents."),
    "disk_bytes": ("disk_usage", "Bytes of the files."),
    "garbage_ratio": ("garbage_ratio", "Part of the log that no document needs."),
    "log_files": ("segments", "Files of the log."),
    "memory_overhead_bytes": (
        "memory_overhead",
        "Bytes that may be in memory beside the cache; 0: no limit.",
    ),
    "indexes_building": ("indexes_building", "Indexes that are not ready yet."),
    "index_progress_ratio": ("index_progress", "Part of the documents in the one that has least."),
    "lag_seconds": ("lag", "Seconds behind the owner, or in a cluster the leader."),
    "clients": ("clients", "Connections of clients."),
    "uptime_seconds": ("uptime", "Seconds since the database was opened."),
}
COUNTERS = {
    "writes": ("writes", "Documents written or deleted."),
    "cache_hits": ("cache_hits", "Reads of documents that were in memory."),
    "cache_misses": ("cache_misses", "Reads of documents that were on disk."),
    "expired": ("expired", "Documents that have expired."),
    "compactions": ("compactions", "Compactions."),
    "compacted_bytes": ("compacted_bytes", "Bytes that compaction gave back."),
}
MEMORY = ("record", "table", "index", "name", "cache", "column")


class Metrics:
    """A collector: `prometheus_client.REGISTRY.register(db.metrics())`.

    It does not keep the database open, and yields nothing once the database is closed.
    """

    def __init__(self, db: Any) -> None:
        """db: a VelocityDB, which is defined in a higher layer."""
        try:
            from prometheus_client import core
        except ImportError:
            raise ConfigError(missing_extra("metrics()", "prometheus-client", "metrics")) from None
        self._db: weakref.ref[Any] = weakref.ref(db)
        self._families = core
        with suppress(VelocityError):  # the server may be unavailable, or an older release
            db.calls()  # starts call counting

    def collect(self) -> Iterator[Any]:
        db = self._db()
        if db is None or db.closed:
            return
        try:
            stats, checks, calls = db.stats(), db.health().checks, db.calls()
            node = db.config.cluster is not None
            members, lags = (db.cluster.members(), db.cluster.lags()) if node else ([], {})
        except VelocityError:  # concurrently closed, or the server is unreachable
            return
        numbers = {**vars(stats), **stats.extra}
        gauge, counter = self._families.GaugeMetricFamily, self._families.CounterMetricFamily
        for name, (of, help) in GAUGES.items():
            if of in numbers:  # a backend without an engine lacks some
                for spelling in spellings(f"velocity_{name}"):
                    yield gauge(spelling, help, value=numbers[of])
        for name, (of, help) in COUNTERS.items():
            if of in numbers:
                yield counter(f"velocity_{name}", help, value=numbers[of])
        if stats.segments:
            late = stats.sequence - stats.durable_sequence
            yield gauge("velocity_unsynced_batches", "Batches not yet on disk.", value=late)
        memory = gauge("velocity_memory_bytes", "Memory, by what it holds.", labels=["of"])
        for part in MEMORY:
            if f"{part}_memory" in numbers:
                memory.add_metric([part], numbers[f"{part}_memory"])
        yield memory
        healthy = gauge("velocity_healthy", "0: the check of health() fails.", labels=["check"])
        warning = gauge("velocity_warning", "1: it will, unless somebody acts.", labels=["check"])
        for check, text in checks.items():
            healthy.add_metric([check], level_of(text) is not Level.ERROR)
            warning.add_metric([check], level_of(text) is Level.WARNING)
        yield healthy
        yield warning
        if node:
            yield gauge("velocity_term", "It rises with each election.", value=numbers["term"])
            yield from self._members(members, lags)
        if calls:
            yield from self._calls(calls)

    def _members(self, members: Sequence[Member], lags: Mapping[str, float]) -> Iterator[Any]:
        """Yield the metrics of the members, as seen by this node."""
        gauge = self._families.GaugeMetricFamily
        members = [member for member in members if member.state != "left"]
        alive = gauge("velocity_member_alive", "1 if the node is reachable.", labels=["node"])
        for member in members:
            alive.add_metric([member.node_id], member.state == "alive")
        yield alive
        for spelling in spellings("velocity_member_is_leader"):
            leader = gauge(spelling, "1 if the node is the leader.", labels=["node"])
            for member in members:
                leader.add_metric([member.node_id], member.role == "leader")
            yield leader
        lag = gauge("velocity_member_lag_seconds", "Seconds behind the leader.", labels=["node"])
        for name, seconds in lags.items():
            lag.add_metric([name], seconds)
        yield lag

    def _calls(self, calls: dict[str, dict[str, Any]]) -> Iterator[Any]:
        histogram = self._families.HistogramMetricFamily
        syncs = calls.pop("sync")
        help = "Syncs of the log: how long they took."
        yield histogram("velocity_sync_seconds", help, _cumulated(syncs["times"]), syncs["seconds"])
        counted = self._families.CounterMetricFamily("velocity_calls", "Calls.", labels=["call"])
        timed = histogram(
            "velocity_call_seconds",
            "Calls that were timed, each for those it stands for.",
            labels=["call"],
        )
        for name, call in calls.items():
            counted.add_metric([name], call["count"])
            if call["count"]:
                timed.add_metric([name], _cumulated(call["times"]), call["seconds"])
        yield counted
        yield timed


def _cumulated(times: Sequence[int]) -> list[tuple[str, float]]:
    """Return cumulative Prometheus buckets, using every second bound."""
    sums = list(accumulate(times))
    shown = [(repr(bound), float(sums[at])) for at, bound in enumerate(TIME_BOUNDS) if at % 2 == 0]
    return [*shown, ("+Inf", float(sums[-1]))]
