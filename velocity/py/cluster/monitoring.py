"""The monitoring and maintenance calls of a node, which cover all three of its engines."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager

from velocity._core.engine import Engine
from velocity.py.api.cluster import Cluster
from velocity.py.backends.embedded import EmbeddedAdmin
from velocity.py.backup.create import BackupReport, Summary
from velocity.py.cluster.admin import ClusterAdmin
from velocity.py.cluster.backup import backup_node, merged_engine, reject_incremental
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.status import merged_checks, merged_stats
from velocity.py.config.settings import Config
from velocity.py.monitoring.alerts import clocks_alert, members_alert
from velocity.py.records.results import Stats


class NodeAdmin(EmbeddedAdmin):
    """The Admin of a node. `directory` is the absolute path of its data directory."""

    def __init__(self, local: Engine, config: Config, node: Node, directory: str) -> None:
        super().__init__(local, config)
        self._node, self._directory = node, directory

    def engines(self) -> Sequence[Engine]:
        return (self._engine, *self._node.state.engines)

    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None,
        progress: Callable[[int], object] | None,
    ) -> BackupReport:
        self._node.read_barrier(self._config.timeout)
        return backup_node(self.engines(), file, since, progress)

    def backup_source(self, before: Summary | None) -> AbstractContextManager[Engine]:
        reject_incremental(before)
        self._node.read_barrier(self._config.timeout)
        return merged_engine(self.engines(), self._directory)

    def cluster(self) -> Cluster:
        return Cluster(ClusterAdmin(self._node, self._config.timeout))

    def stats(self) -> Stats:
        counters = merged_stats(self._engine, self._node.state.engines)
        return self._stats({**counters, "lag": self._node.lag(), "term": self._node.term})

    def _checks(self) -> dict[str, str]:
        if leader := self._node.leader:
            found = f"ok: the leader is {leader}{self._node.transport.describe_errors()}"
        else:
            found = self._node.describe_outage()
        return merged_checks(self._engine, self._node.state.engines, {"cluster": found})

    def _alerts(self, checks: Mapping[str, str]) -> dict[str, str | None]:
        alerts = super()._alerts(checks)
        alerts["clock"] = alerts["clock"] or clocks_alert(self._node.peers.clock_offsets())
        members = self.cluster().members()
        dead = {each.node_id: each.error for each in members if each.state == "dead"}
        return {**alerts, "cluster": members_alert(self._node.lags(), dead)}
