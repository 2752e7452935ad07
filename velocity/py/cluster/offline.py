"""OfflineBackend: a node's directory that is opened without `cluster`. It is read-only, since the
other nodes would miss any write."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, ExitStack
from dataclasses import replace
from typing import Any

from velocity._core.engine import Engine, follower_lag
from velocity._core.errors import ReadOnlyError
from velocity.py.api.collection import Collection
from velocity.py.api.handles import ProxyCollection
from velocity.py.api.methods import Access, Call
from velocity.py.backends.embedded import EmbeddedAdmin, EmbeddedBackend
from velocity.py.backup.create import BackupReport, Summary
from velocity.py.cluster.backup import backup_node, merged_engine, reject_incremental
from velocity.py.cluster.raft.members import REPLICA_META
from velocity.py.cluster.status import merged_checks, merged_stats
from velocity.py.config.settings import Config
from velocity.py.records.enums import Consistency
from velocity.py.records.results import Stats


class OfflineAdmin(EmbeddedAdmin):
    """Covers the local engine and the replicated ones."""

    def __init__(self, local: Engine, config: Config, replicated: Sequence[Engine]) -> None:
        super().__init__(local, config)
        self._replicated = replicated

    def engines(self) -> Sequence[Engine]:
        return (self._engine, *self._replicated)

    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None,
        progress: Callable[[int], object] | None,
    ) -> BackupReport:
        return backup_node(self.engines(), file, since, progress)

    def backup_source(self, before: Summary | None) -> AbstractContextManager[Engine]:
        reject_incremental(before)
        return merged_engine(self.engines(), None)

    def stats(self) -> Stats:
        counters = merged_stats(self._engine, self._replicated)
        return self._stats({**counters, "lag": max(map(follower_lag, self.engines()))})

    def _checks(self) -> dict[str, str]:
        return merged_checks(self._engine, self._replicated, {})


class OfflineBackend(EmbeddedBackend):
    """The backend of VelocityDB(Config(...)) for a node's directory."""

    def __init__(self, config: Config) -> None:
        config = replace(config, read_only=True, share=False, sync_writes=False)
        super().__init__(config)
        with ExitStack() as stack:
            stack.callback(super().close)

            def part(name: str) -> EmbeddedBackend:
                directory = os.path.join(str(config.data_dir), name)
                backend = EmbeddedBackend(replace(config, data_dir=directory))
                stack.callback(backend.close)
                return backend

            self._replicated, self._eventual = part("replicated"), part("eventual")
            self._parts = stack.pop_all()
        engines = self._replicated.engine, self._eventual.engine
        self.admin = OfflineAdmin(self.engine, config, engines)

    def close(self) -> None:
        self._parts.close()

    def intercept(self, call: Call) -> Any:
        if call.method.access is Access.WRITE:
            raise ReadOnlyError(
                f"{self._config.data_dir}: the data directory of a cluster node is read-only when "
                "opened directly, because the other nodes would miss the write. To change data, "
                "open it with cluster=ClusterConfig(...)"
            )
        return call.run()

    def list_collections(self) -> list[str]:
        return sorted([*super().list_collections(), *self._replicated_names()])

    def _replicated_names(self) -> list[str]:
        return [name for name in self._replicated.list_collections() if name != REPLICA_META]

    def collection(self, name: str) -> Collection:
        if name not in self._replicated_names():
            handle = super().collection(name)
        elif (handle := self._replicated.collection(name)).consistency is Consistency.EVENTUAL:
            handle = self._eventual.collection(name)
        return ProxyCollection(handle, self.intercept)
