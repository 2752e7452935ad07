"""Monitoring: the statistics and health checks of a database that is open in this process."""

from __future__ import annotations

import operator
import os
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from velocity._core.engine import Engine, follower_lag
from velocity._core.errors import DatabaseClosedError
from velocity.py.config.settings import Config
from velocity.py.monitoring.alerts import (
    ClockWatch,
    certificate_alert,
    clock_alert,
    disk_alert,
    lag_alert,
    log_changes,
    memory_limit_alert,
    outgrown_alert,
    snapshots_check,
)
from velocity.py.monitoring.call_stats import SLOW_KEPT, calls_of
from velocity.py.runtime.sequence_base import sequence_base

if TYPE_CHECKING:
    from velocity.py.records.results import Health, Level, Stats


class Monitoring:
    """The monitoring calls of VelocityDB, for an engine."""

    def __init__(self, engine: Engine, config: Config) -> None:
        self._engine, self._config = engine, config
        self._opened = time.monotonic()
        self.sequence_base = sequence_base(config.data_dir)  # added to the engine's numbers
        self.servers: list[Any] = []  # the servers of this database
        self.access = config.access  # the grants that they currently apply
        self.alerts: dict[str, str | None] = {}  # further ones of the process, by health check
        self._certificates: set[str] = set()  # the paths of their certificates
        self._logged: dict[str, Level] = {}  # the state of each alert in the log output
        self._clock = ClockWatch()

    def engines(self) -> Sequence[Engine]:
        """Return the engines of the database. A cluster node has several."""
        return (self._engine,)

    def monitor_certificate(self, path: str | os.PathLike[str]) -> None:
        self._certificates.add(os.path.abspath(path))

    def stats(self) -> Stats:
        return self._stats({**self._engine.stats(), "lag": follower_lag(self._engine)})

    def _stats(self, counters: Mapping[str, Any]) -> Stats:
        """Add the counters that an engine does not have."""
        from velocity.py.records.results import Stats

        clients = sum(server.clients for server in self.servers)
        own = {key: self.sequence_base + counters[key] for key in ("sequence", "durable_sequence")}
        return Stats.of({**counters, **own, "clients": clients}, time.monotonic() - self._opened)

    def health(self) -> Health:
        from velocity.py.records.results import Health, Level, level_of

        checks = self._checks()
        alerts = self._alerts(checks)
        for check, alert in alerts.items():
            before = checks.setdefault(check, "ok")
            if alert is not None and level_of(before) is Level.OK:
                checks[check] = alert
        log_changes(self._logged, {check: checks[check] for check in alerts})
        return Health.of(checks)

    def needs_restart(self) -> bool:
        """Whether the database has failed in a way that only opening it again can repair."""
        return self._fails("log")

    def unready_reason(self) -> str | None:
        """Return a fixed phrase for why the database cannot serve calls, or None if it can."""
        return "disk full" if self._fails("disk") else None

    def _fails(self, check: str) -> bool:
        """Whether one of the core's checks fails in any engine."""
        from velocity.py.records.results import Level, level_of

        own, *others = self.engines()
        results = [own.health(probe=True)[check]]
        for engine in others:
            with suppress(DatabaseClosedError):  # a snapshot is replacing it
                results.append(engine.health(probe=True)[check])
        return Level.ERROR in map(level_of, results)

    def _checks(self) -> dict[str, str]:
        """The results of the core's checks."""
        return self._engine.health()

    def _alerts(self, checks: Mapping[str, str]) -> dict[str, str | None]:
        now = datetime.now(UTC)
        alerts = {"clock": clock_alert(checks["clock"], now) or self._clock.alert()}
        alerts["memory"] = memory_limit_alert() or outgrown_alert(self.engines())
        alerts["snapshots"] = snapshots_check(self.engines())
        directory = getattr(self._engine.root, "data_dir", None) or self._config.data_dir
        if directory is not None:
            alerts["disk"] = disk_alert(os.fspath(directory))
        if "replica_lag" in checks:
            alerts["replica_lag"] = lag_alert(self.stats().lag)
        if self._certificates:
            alerts["certificate"] = certificate_alert(self._certificates, now)
        if relays := [each._tls.relay_check() for each in list(self.servers) if each._tls]:
            alerts["tls"] = max(relays)  # a warning, else any relay
        return alerts | self.alerts

    def calls(self) -> dict[str, dict[str, Any]]:
        return calls_of(self.engines())

    def slow_queries(self) -> list[dict[str, Any]]:
        roots: list[Any] = [engine.root for engine in self.engines()]
        found = [each for root in roots for each in root.slow]
        return sorted(found, key=operator.itemgetter("time"), reverse=True)[:SLOW_KEPT]
