"""Monitoring: the methods of a database that tell how it is."""

from __future__ import annotations

import operator
import os
import time
from collections.abc import Iterable, Mapping
from datetime import datetime, timezone
from typing import Any

from velocity._core.engine import Engine, follower_lag
from velocity.py.config.settings import Config
from velocity.py.embedded.call_stats import SLOW_KEPT, calls_of
from velocity.py.monitoring.alarms import (
    ClockWatch,
    certificate_alarm,
    clock_alarm,
    disk_alarm,
    lag_alarm,
    log_changes,
)
from velocity.py.monitoring.metrics import Metrics
from velocity.py.records.results import Health, Level, Stats, level_of


class Monitoring:
    """What VelocityDB has of them."""

    config: Config
    _engine: Engine
    _opened: float
    _servers: list[Any]  # what lets other processes use it
    _told: dict[str, Level]  # of alarms, what the log has last
    _certificates: set[str]  # files of what serves the database
    _clock: ClockWatch

    def _all_engines(self) -> Iterable[Any]:
        """A node of a cluster has several."""
        return (self._engine,)

    def stats(self) -> Stats:
        """Counters: documents, memory, disk, cache, log."""
        return self._stats({**self._engine.stats(), "lag": follower_lag(self._engine)})

    def _stats(self, counters: Mapping[str, Any]) -> Stats:
        """With what an engine does not know."""
        clients = sum(server.clients for server in self._servers)
        return Stats.of({**counters, "clients": clients}, time.monotonic() - self._opened)

    def health(self) -> Health:
        """Whether all is well; each check's name and what it found. Alarms that are new go to the
        log, too."""
        checks = self._checks()
        alarms = self._alarms(checks)
        for check, alarm in alarms.items():
            before = checks.setdefault(check, "ok")
            if alarm is not None and level_of(before) is Level.OK:
                checks[check] = alarm
        log_changes(self._told, {check: checks[check] for check in alarms})
        return Health.of(checks)

    def _checks(self) -> dict[str, str]:
        """What the core says."""
        return self._engine.health()

    def _alarms(self, checks: Mapping[str, str]) -> dict[str, str | None]:
        now = datetime.now(timezone.utc)
        alarms = {"clock": clock_alarm(checks["clock"], now) or self._clock.alarm()}
        directory = getattr(self._engine.root, "data_dir", None) or self.config.data_dir
        if directory is not None:
            alarms["disk"] = disk_alarm(os.fspath(directory))
        if "following" in checks:
            alarms["following"] = lag_alarm(self.stats().lag)
        if self._certificates:
            alarms["certificate"] = certificate_alarm(self._certificates, now)
        return alarms

    def calls(self) -> dict[str, dict[str, Any]]:
        """How often the database was called, by kind of call, and how long that took.

        Counting begins with the first call of this method or of metrics(). "count" has all calls.
        "seconds" and "times" cover those that were timed: their sum, and how many took at most 256
        ns, 512 ns and so on, doubling. "sync" has the syncs of the log.
        """
        return calls_of(self._all_engines())

    def slow_queries(self) -> list[dict[str, Any]]:
        """The last queries that took at least `slow_query` seconds, the newest first."""
        found = [each for engine in self._all_engines() for each in engine.root.slow]
        return sorted(found, key=operator.itemgetter("time"), reverse=True)[:SLOW_KEPT]

    def metrics(self) -> Metrics:
        """What the database counts, as a collector for a registry of prometheus-client."""
        return Metrics(self)
