"""A node's directory that is opened without `cluster`: everything can be read.

What is written there would be missing on the other nodes.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import fields
from typing import NoReturn

from velocity._core.engine import Engine, follower_lag
from velocity._core.errors import ReadOnlyError
from velocity.py.api.database import VelocityDB
from velocity.py.backup.create import BackupReport
from velocity.py.cluster.backup import backup_node
from velocity.py.cluster.raft.members import REPLICA_META
from velocity.py.cluster.status import merged_checks, merged_stats
from velocity.py.config.settings import Config
from velocity.py.embedded.collection import Collection
from velocity.py.embedded.evolve import make_ready
from velocity.py.records.enums import Consistency
from velocity.py.records.results import Stats

PARTS = "replicated", "eventual"
WRITES = (
    "add", "clear", "compare_and_swap", "create_index", "delete", "delete_many", "delete_where",
    "drop_index", "evolve", "find_one_and_delete", "find_one_and_update", "insert", "insert_many",
    "pop", "popitem", "put", "put_many", "replace", "setdefault", "update", "update_where",
    "__delitem__", "__setitem__",
)  # fmt: skip


def _refuse(self: object, /, *args: object, **kwargs: object) -> NoReturn:
    raise ReadOnlyError(
        "this directory belongs to a node of a cluster, and the others would miss what is written "
        "here: open it with cluster=ClusterConfig(...); without that it is only read"
    )


class OfflineCollection(Collection):
    """A collection of a node that is only read."""

    __slots__ = ()


for _name in WRITES:
    setattr(OfflineCollection, _name, _refuse)


class OfflineNode(VelocityDB):
    """What VelocityDB(Config(...)) gives for a node's directory."""

    def __init__(self, config: Config) -> None:
        settings = {each.name: getattr(config, each.name) for each in fields(config)}
        settings |= {"read_only": True, "share": False, "sync_writes": False}
        super().__init__(Config(**settings))
        with ExitStack() as stack:
            stack.callback(super().close)
            self._replicated, self._eventual = (
                stack.enter_context(VelocityDB(Config(**{**settings, "data_dir": directory})))
                for directory in (os.path.join(str(config.data_dir), part) for part in PARTS)
            )
            self._parts = stack.pop_all()

    def close(self) -> None:
        self._parts.close()

    def _engines(self) -> tuple[Engine, Engine]:
        """Of the replicated collections."""
        return self._replicated._engine, self._eventual._engine

    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None = None,
        *,
        progress: Callable[[int], object] | None = None,
    ) -> BackupReport:
        engines = self._engine, *self._engines()
        return backup_node(engines, file, since, progress)

    def _all_engines(self) -> tuple[Engine, ...]:
        return (self._engine, *self._engines())

    def stats(self) -> Stats:
        counters = merged_stats(self._engine, self._engines())
        counters["lag"] = max(map(follower_lag, (self._engine, *self._engines())))
        return self._stats(counters)

    def _checks(self) -> dict[str, str]:
        return merged_checks(self._engine, self._engines(), {})

    def _handle(self, name: str) -> Collection:
        engine = self._engine
        if name != REPLICA_META and name in self._replicated:
            level = self._replicated._handle(name).consistency
            part = self._eventual if level is Consistency.EVENTUAL else self._replicated
            engine = part._engine
        handle = OfflineCollection(engine, name)
        make_ready(handle)
        return handle

    def list_collections(self) -> list[str]:
        there = [name for name in self._replicated.list_collections() if name != REPLICA_META]
        return sorted([*super().list_collections(), *there])

    def __contains__(self, name: object) -> bool:
        return name in self.list_collections()


for _name in (*WRITES, "batch", "create_collection", "drop_collection", "transact", "transaction"):
    if hasattr(VelocityDB, _name):
        setattr(OfflineNode, _name, _refuse)
