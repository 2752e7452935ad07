"""Prometheus metrics of an open database."""

from __future__ import annotations

import weakref
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import accumulate
from typing import TYPE_CHECKING, Any

from velocity._core.engine import TIME_BOUNDS
from velocity._core.errors import ConfigError, VelocityError
from velocity.py.monitoring.measured import health_and_figures
from velocity.py.monitoring.queues import STATES, describe_queues
from velocity.py.records.results import Level, level_of
from velocity.py.runtime.extras import missing_extra

if TYPE_CHECKING:
    from velocity.py.config.cluster import Member

# Metric name -> (key in stats(), help). Memory has one sample per component.
GAUGES = {
    "collections": ("collections", "Number of collections."),
    "documents": ("documents", "Number of documents."),
    "disk_bytes": ("disk_usage", "Size of the database files in bytes."),
    "garbage_ratio": ("garbage_ratio", "Fraction of the log that compaction can reclaim."),
    "log_files": ("segments", "Number of write-ahead log segments."),
    "memory_overhead_bytes": (
        "memory_overhead",
        "Limit on memory use in addition to cache_size, in bytes. 0 if there is no limit.",
    ),
    "hot_set_loading": ("hot_set_loading", "Above 0 while the hybrid mode reloads its cache."),
    "indexes_building": ("indexes_building", "Number of indexes being built."),
    "index_progress_ratio": (
        "index_progress",
        "Progress of the least advanced index build, 0 to 1.",
    ),
    "lag_seconds": ("lag", "Replication lag behind the owner or the cluster leader, in seconds."),
    "replica_diverged": (
        "diverged",
        "1 if this node's replica differs from the cluster's and is not served, else 0.",
    ),
    "snapshots": ("snapshots", "Number of open snapshots, including those of cursors."),
    "snapshot_age_seconds": ("snapshot_age", "Age of the oldest open snapshot in seconds."),
    "snapshot_documents": ("snapshot_documents", "Replaced documents that snapshots retain."),
    "snapshot_disk_bytes": ("snapshot_disk", "Size of the files that only snapshots need."),
    "clients": ("clients", "Number of client connections."),
    "uptime_seconds": ("uptime", "Seconds since the database was opened."),
}
COUNTERS = {
    "writes": ("writes", "Documents written or deleted."),
    "lock_free_commits": ("lock_free_commits", "Commits that took no lock."),
    "locked_commits": ("locked_commits", "Commits under the commit lock."),
    "cache_hits": ("cache_hits", "Document reads served from memory."),
    "cache_misses": ("cache_misses", "Document reads served from disk."),
    "expired": ("expired", "Documents removed because their TTL expired."),
    "compactions": ("compactions", "Completed compactions."),
    "compacted_bytes": ("compacted_bytes", "Bytes reclaimed by compaction."),
    "snapshots_revoked": ("snapshots_revoked", "Snapshots revoked in favor of writes."),
}
MEMORY = ("record", "table", "index", "name", "cache", "column", "snapshot")


class Metrics:
    """A Prometheus collector for one database, returned by `VelocityDB.metrics`.

    Register it with `prometheus_client.REGISTRY.register(db.metrics())`. It does not keep the
    database open.

    Args:
        db: The `VelocityDB` to monitor.

    Raises:
        ConfigError: The `metrics` extra is not installed.
    """

    def __init__(self, db: Any) -> None:
        try:
            from prometheus_client import core
        except ImportError:
            raise ConfigError(missing_extra("metrics()", "prometheus-client", "metrics")) from None
        self._db: weakref.ref[Any] = weakref.ref(db)
        self._families = core
        with suppress(VelocityError):  # the server may be unavailable
            db.calls()  # starts call counting

    def collect(self) -> Iterator[Any]:
        """Collect the current metrics. The registry calls this on each scrape.

        Yields:
            One metric family at a time. Nothing is yielded if the database is closed or its server
            is unreachable. During an outage of MongoDB, the health checks are still yielded.
        """
        db = self._db()
        if db is None or db.closed:
            return
        try:
            (health, figures), calls = health_and_figures(db), db.calls()
            node = db.config.cluster is not None
            members, lags = (db.cluster.members(), db.cluster.lags()) if node else ([], {})
        except VelocityError:  # concurrently closed, or the server is unreachable
            return
        numbers = {name: value for name, value in figures.items() if value is not None}
        yield from self._figures(numbers)
        yield from self._health(health.checks)
        if node:
            if "term" in numbers:
                gauge = self._families.GaugeMetricFamily
                yield gauge("velocity_term", "Current Raft term.", value=numbers["term"])
            yield from self._members(members, lags)
        if "shard_documents" in numbers:
            yield self._shards(numbers["shard_documents"])
        if calls:
            yield from self._calls(calls)
        # During an outage, reading the queues would delay the scrape by a timeout.
        if figures and level_of(health.checks.get("cluster", "ok")) is not Level.ERROR:
            yield from self._queues(db)

    def _figures(self, numbers: Mapping[str, Any]) -> Iterator[Any]:
        gauge, counter = self._families.GaugeMetricFamily, self._families.CounterMetricFamily
        for name, (of, help) in GAUGES.items():
            if of in numbers:  # a backend without an engine lacks some
                yield gauge(f"velocity_{name}", help, value=numbers[of])
        for name, (of, help) in COUNTERS.items():
            if of in numbers:
                yield counter(f"velocity_{name}", help, value=numbers[of])
        if numbers.get("segments"):
            late = numbers["sequence"] - numbers["durable_sequence"]
            yield gauge("velocity_unsynced_batches", "Batches not yet synced to disk.", value=late)
        memory = gauge("velocity_memory_bytes", "Memory use in bytes, by component.", labels=["of"])
        for part in MEMORY:
            if f"{part}_memory" in numbers:
                memory.add_metric([part], numbers[f"{part}_memory"])
        yield memory

    def _health(self, checks: Mapping[str, str]) -> Iterator[Any]:
        gauge = self._families.GaugeMetricFamily
        healthy = gauge(
            "velocity_healthy", "0 if the health check fails, else 1.", labels=["check"]
        )
        warning = gauge(
            "velocity_warning", "1 if the health check reports a warning, else 0.", labels=["check"]
        )
        for check, text in checks.items():
            healthy.add_metric([check], level_of(text) is not Level.ERROR)
            warning.add_metric([check], level_of(text) is Level.WARNING)
        yield healthy
        yield warning

    def _queues(self, db: Any) -> Iterator[Any]:
        try:
            queues = describe_queues(db, db.list_queues())
        except VelocityError:  # concurrently closed, or unavailable
            return
        if not queues:
            return
        gauge = self._families.GaugeMetricFamily
        readable = gauge(
            "velocity_queue_readable", "1 if the queue could be read, else 0.", labels=["queue"]
        )
        jobs = gauge("velocity_queue_jobs", "Number of jobs, by state.", labels=["queue", "state"])
        age = gauge(
            "velocity_queue_oldest_age_seconds",
            "Seconds for which the oldest ready job has been ready. 0 if no job is ready.",
            labels=["queue"],
        )
        for queue in queues:
            readable.add_metric([queue["name"]], "error" not in queue)
            if "error" not in queue:
                for state in STATES:
                    jobs.add_metric([queue["name"], state], queue[state])
                age.add_metric([queue["name"]], queue["oldest_age"])
        yield from (readable, jobs, age)

    def _shards(self, documents: Mapping[str, int]) -> Any:
        stored = self._families.GaugeMetricFamily(
            "velocity_shard_documents", "Number of documents on a MongoDB shard.", labels=["shard"]
        )
        for shard, count in documents.items():
            stored.add_metric([shard], count)
        return stored

    def _members(self, members: Sequence[Member], lags: Mapping[str, float]) -> Iterator[Any]:
        """Yield the metrics of the members, as seen by this node."""
        gauge = self._families.GaugeMetricFamily
        members = [member for member in members if member.state != "left"]
        alive = gauge(
            "velocity_member_alive", "1 if the node is reachable, else 0.", labels=["node"]
        )
        for member in members:
            alive.add_metric([member.node_id], member.state == "alive")
        yield alive
        leader = gauge(
            "velocity_member_is_leader", "1 if the node is the leader, else 0.", labels=["node"]
        )
        for member in members:
            leader.add_metric([member.node_id], member.role == "leader")
        yield leader
        lag = gauge(
            "velocity_member_lag_seconds",
            "Replication lag behind the leader, in seconds.",
            labels=["node"],
        )
        for name, seconds in lags.items():
            lag.add_metric([name], seconds)
        yield lag

    def _calls(self, calls: dict[str, dict[str, Any]]) -> Iterator[Any]:
        histogram = self._families.HistogramMetricFamily
        if syncs := calls.pop("sync", None):
            help, buckets = (
                "Latency of write-ahead log syncs in seconds.",
                _cumulated(syncs["times"]),
            )
            yield histogram("velocity_sync_seconds", help, buckets, syncs["seconds"])
        counted = self._families.CounterMetricFamily(
            "velocity_calls", "Number of calls, by kind.", labels=["call"]
        )
        timed = histogram(
            "velocity_call_seconds",
            "Call latency in seconds, by kind. Non-blocking calls are sampled and weighted.",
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
