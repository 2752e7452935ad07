"""MongoAdmin: monitoring and maintenance."""

from __future__ import annotations

import os
import time
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from velocity.py.backup.create import BackupReport, Progress
from velocity.py.external.backend import StorageAdmin
from velocity.py.mongodb.maintenance import backup, health, statistics, unsealed
from velocity.py.mongodb.reads.excess import ExcessLog
from velocity.py.monitoring.alerts import log_changes
from velocity.py.monitoring.call_counts import CallCounts
from velocity.py.records.results import Health, Level, Stats

if TYPE_CHECKING:
    from velocity.py.mongodb.backend import MongoBackend


class MongoAdmin(StorageAdmin):
    """The monitoring and maintenance calls of a MongoDB database."""

    _backend: MongoBackend

    def __init__(self, backend: MongoBackend) -> None:
        super().__init__(backend)
        self.log = CallCounts()
        self.excess = ExcessLog()
        self._logged: dict[str, Level] = {}
        self._snapshots: dict[int, float] = {}  # when each open one was opened

    def track_snapshot(self, state: object) -> Callable[[], object]:
        """Count a snapshot as open until its state is freed or the result is called."""
        self._snapshots[id(state)] = time.monotonic()
        return weakref.finalize(state, self._snapshots.pop, id(state))

    def stats(self) -> Stats:
        counters = statistics.counters(self._backend.connection, self._backend.definitions)
        opened, now = self._snapshots.copy().values(), time.monotonic()
        counters |= {
            "snapshots": len(opened),
            "snapshot_age": now - min(opened, default=now),
        }
        return Stats.of(counters, time.monotonic() - self._opened)

    def health(self) -> Health:
        checks = health.checks(self._backend.connection, self._backend.definitions)
        log_changes(self._logged, checks)
        return Health.of(checks)

    def calls(self) -> dict[str, dict[str, Any]]:
        self._backend.check_open()
        return self.log.calls()

    def slow_queries(self) -> list[dict[str, Any]]:
        self._backend.check_open()
        return self.excess.entries()

    def compact(self) -> int:
        """Remove the remains of drops and abandoned changes. Return 0: MongoDB manages space."""
        self._backend.definitions.sweep()
        unsealed.repair(self._backend.connection, self._backend.definitions)
        return super().compact()

    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None,
        progress: Progress | None,
    ) -> BackupReport:
        self._backend.check_open()
        backend = self._backend
        return backup.backup(backend.connection, backend.definitions, file, since, progress)
