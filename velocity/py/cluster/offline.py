"""OfflineBackend: a node's directory that is opened without `cluster`. It is read-only, since the
other nodes would miss any write."""

import math
import os
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import replace
from typing import Any

from velocity._core.engine import CollectionBase, Engine, directory_owner, follower_lag
from velocity._core.errors import BackupError, ConfigError, ReadOnlyError
from velocity.py.api.backend import BackendSnapshot
from velocity.py.api.collection import Collection
from velocity.py.api.database import VelocityDB
from velocity.py.api.handles import ProxyCollection
from velocity.py.api.methods import Access, Call
from velocity.py.backup.create import BackupReport, Summary
from velocity.py.cluster.backup import (
    backup_node,
    merged_database,
    merged_engine,
    reject_incremental,
    replayed_copy,
)
from velocity.py.cluster.node.log_store import BASE, last_position
from velocity.py.cluster.raft.members import APPLIED, EVENTUAL_META, MEMBERS, REPLICA_META, Members
from velocity.py.cluster.skipped import Skipped, Skipping
from velocity.py.cluster.state.replica_backend import reject_discarded
from velocity.py.cluster.state.reservations import displaced
from velocity.py.cluster.status import merged_checks, merged_stats
from velocity.py.config.settings import Config
from velocity.py.config.values import path_setting
from velocity.py.embedded.backend import EmbeddedAdmin, EmbeddedBackend, engine_of
from velocity.py.records.enums import Consistency
from velocity.py.records.results import Stats

APPLY_TIMEOUT = 1.0  # seconds that a running node gets to apply its log before a backup does
POLL_INTERVAL = 0.02  # seconds


class OfflineAdmin(EmbeddedAdmin):
    """Covers the local engine and the replicated ones. `directory` is an absolute path."""

    def __init__(
        self, local: Engine, config: Config, replicated: Sequence[Engine], directory: str
    ) -> None:
        super().__init__(local, config)
        self._replicated, self._directory = replicated, directory
        self.skipping: Skipping | None = None  # without it, a skipped call is an error

    def engines(self) -> Sequence[Engine]:
        return (self._engine, *self._replicated)

    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None,
        progress: Callable[[int], object] | None,
    ) -> BackupReport:
        reject_incremental(since)
        directory = os.path.dirname(os.path.abspath(path_setting("file", file)))
        with self.replayed_engines(directory) as replayed:
            return backup_node(replayed or self.engines(), file, None, progress)

    @contextmanager
    def backup_source(self, before: Summary | None) -> Iterator[Engine]:
        reject_incremental(before)
        with (
            self.replayed_engines(None) as replayed,
            merged_engine(replayed or self.engines(), None) as engine,
        ):
            yield engine

    @contextmanager
    def replayed_engines(self, directory: str | None) -> Iterator[Sequence[Engine] | None]:
        """Yield the engines as they would be with the complete Raft log applied, or None if it is.

        The entries may be uncommitted, so they are applied to a copy in `directory`.
        """
        if not os.path.exists(os.path.join(self._directory, "journal", "MANIFEST")):
            yield None  # the conversion of a standalone directory was interrupted
            return
        reject_discarded(self._replicated[0], self._directory)
        with self._open_journal() as journal:
            if self._has_applied(last_position(journal)[1]):
                yield None
                return
            replica, eventual = self._replicated
            parts = {"journal": engine_of(journal), "replicated": replica, "eventual": eventual}
            lost: list[Skipped] = []
            skipping = self.skipping or Skipping(report=lost.append)
            with replayed_copy(parts, directory, skipping) as copies:
                if lost:
                    raise BackupError(
                        f"cannot apply {lost[0].subject}: {lost[0].reason}. To omit it, use the "
                        "command 'velocity backup' or 'velocity export'"
                    )
                yield (self._engine, *copies)

    def _open_journal(self) -> VelocityDB:
        return VelocityDB(Config(os.path.join(self._directory, "journal"), read_only=True))

    def _has_applied(self, index: int) -> bool:
        """Whether the node has applied an entry. A running node is given some time to do so."""
        replica, eventual = self._replicated
        if not self.is_running():
            self.refresh(math.inf)
            applied = _applied_index(replica, REPLICA_META), _applied_index(eventual, EVENTUAL_META)
            return min(applied) >= index
        # A running node merges eventual writes first, but does not store that index every time.
        deadline = time.monotonic() + APPLY_TIMEOUT
        while _applied_index(replica, REPLICA_META) < index:
            if time.monotonic() > deadline:
                return False
            time.sleep(POLL_INTERVAL)
        self.refresh(math.inf)
        return True

    def hides_collections(self) -> bool:
        """Whether a local collection has the name of a replicated one."""
        return bool(displaced(*(each.list_collections() for each in self.engines()[:2])))

    def is_running(self) -> bool:
        """Whether a process has the directory open, even one whose pid is unknown here."""
        return any(directory_owner(self._engine))

    def identity(self) -> tuple[str | None, int]:
        """Return the node's address, if its cluster has recorded one, and the cluster ID."""
        with self._open_journal() as journal:
            name = journal["log"][BASE]["node"]
        members = Members.from_dict(
            CollectionBase(self._replicated[0], REPLICA_META)[MEMBERS].fields
        )
        return members.info.get(name, {}).get("address"), members.cluster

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
                backend.whole = self
                stack.callback(backend.close)
                return backend

            self._replicated, self._eventual = part("replicated"), part("eventual")
            reject_discarded(self._replicated.engine, str(config.data_dir))
            self._parts = stack.pop_all()
        self.capabilities = replace(self.capabilities, snapshots=False)
        engines = self._replicated.engine, self._eventual.engine
        self.admin = OfflineAdmin(
            self.engine, config, engines, os.path.abspath(str(config.data_dir))
        )

    def close(self) -> None:
        self._parts.close()

    def intercept(self, call: Call) -> Any:
        if call.method.access is Access.WRITE:
            raise ReadOnlyError(
                f"{self._config.data_dir}: the data directory of a cluster node is read-only when "
                "opened directly, because the other nodes would miss the write",
                code="node_directory",
                remedy="To change data, open it with cluster=ClusterConfig(...)",
            )
        return call.run()

    def snapshot(self) -> BackendSnapshot:
        raise ConfigError(
            f"{self._config.data_dir}: the data directory of a cluster node does not support "
            "snapshots when opened directly",
            remedy="Connect to the node, or open it with cluster=ClusterConfig(...)",
        )

    def list_collections(self) -> list[str]:
        return sorted({*super().list_collections(), *self._replicated_names()})

    def _replicated_names(self) -> list[str]:
        return [name for name in self._replicated.list_collections() if name != REPLICA_META]

    def collection(self, name: str) -> Collection:
        if name not in self._replicated_names():
            handle = super().collection(name)
        elif (handle := self._replicated.collection(name)).consistency is Consistency.EVENTUAL:
            handle = self._eventual.collection(name)
        return ProxyCollection(handle, self.intercept)


def offline_admin(db: VelocityDB) -> OfflineAdmin | None:
    """Return the Admin of `db` if that is a node's directory, opened without `cluster`."""
    admin = db._backend.admin
    return admin if isinstance(admin, OfflineAdmin) else None


@contextmanager
def with_complete_log(db: VelocityDB) -> Iterator[VelocityDB]:
    """Yield `db`, or a copy if it is a node with unapplied entries or hidden collections."""
    admin = offline_admin(db)
    if admin is None:
        yield db
        return
    with nullcontext() if admin.is_running() else admin.replayed_engines(None) as replayed:
        engines = replayed or (admin.engines() if admin.hides_collections() else None)
        with nullcontext(db) if engines is None else merged_database(engines, None) as complete:
            yield complete


def _applied_index(engine: Engine, meta: str) -> int:
    return int(CollectionBase(engine, meta).get(APPLIED, {"index": 0})["index"])
