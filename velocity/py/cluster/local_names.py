"""Keeps the names of a node's local collections apart from those of the replicated ones.

The node reserves each name through the Raft log (state/reservations.py). Local collections need no
majority, so a reservation may follow later. If a replicated collection has taken the name by then,
the local one is renamed.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

from velocity._core.engine import CollectionBase, Engine, catalog_version
from velocity._core.errors import NotFoundError, SchemaError, VelocityError
from velocity._core.loggers import logger
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import METHODS
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.raft import capabilities
from velocity.py.cluster.raft.members import REPLICA_META
from velocity.py.cluster.state.reservations import (
    NAME_MAX,
    displaced,
    reservation,
)
from velocity.py.rpc.deadline import bounded
from velocity.py.wire.values import encoded

PATIENCE = 1.0  # seconds for which a change of a local collection waits for a majority
CHECK_INTERVAL = 0.5  # seconds
BATCH_SIZE = 1000  # reservations per entry


class LocalNames:
    """`engine` has the local collections, and `rename` renames one of them. Thread-safe."""

    def __init__(self, node: Node, engine: Engine, rename: Callable[[str, str], bool]) -> None:
        self._node, self._engine, self._rename = node, engine, rename
        self._lock = threading.RLock()  # so that a name is not released before it is used
        self._reconciled: object = None  # the catalogs' versions at the last reconciliation
        self._renamed: dict[str, str] = {}  # the former names, by new name

    def exists(self, name: str) -> bool:
        try:
            CollectionBase(self._engine, name)
        except (NotFoundError, SchemaError):
            return False
        return True

    @contextmanager
    def changing(self, old: str | None = None, new: str | None = None) -> Iterator[None]:
        """Reserve the name `new` before the block. After it, release either name if it is unused.

        A replicated collection that was created before the reservation is visible in the block.
        """
        with self._lock:
            self._reconciled = None
            self._try(self._reserve, new)
            try:
                yield
            finally:
                self._try(self._release, new)
                self._try(self._release, old)

    def _try(self, change: Callable[[list[str]], None], name: object) -> None:
        if isinstance(name, str) and len(name) <= NAME_MAX and self._node.leader is not None:
            with suppress(VelocityError):  # `run` makes up for it
                change([name])

    def _reserve(self, names: Iterable[str]) -> None:
        self._write("put_many", [[reservation(self._node.name, name), {}] for name in names])

    def _release(self, names: Iterable[str]) -> None:
        unused = (name for name in names if not self.exists(name))
        self._write("delete_many", [reservation(self._node.name, name) for name in unused])

    def _write(self, method: str, items: list[Any]) -> None:
        replica = self._node.replica
        if not capabilities.NAME_RESERVATIONS.is_in(replica.members.version):
            return
        meta = [REPLICA_META, replica.reading(lambda db: db[REPLICA_META]._number)]
        for start in range(0, len(items), BATCH_SIZE):
            args = [items[start : start + BATCH_SIZE]]
            call = encoded({"method": METHODS[method].wire, "collection": meta, "args": args})
            self._node.write(call, bounded(2 * PATIENCE) / 2)  # the caller needs time too

    def run(self) -> None:
        """Until the node stops, reconcile the names after each change of a catalog."""
        while not self._node.wait_for_stop(CHECK_INTERVAL):
            with suppress(VelocityError):  # the node reports its outages
                if self._node.leader is not None and self._reconciled != self._versions():
                    self._node.read_barrier(PATIENCE)
                    self._reconcile()

    def _versions(self) -> object:
        replica = self._node.replica
        catalogs = map(catalog_version, (self._engine, replica.engine))
        return replica.engine.uuid, replica.members.version, *catalogs

    def _reconcile(self) -> None:
        prefix = reservation(self._node.name, "")
        with self._lock:
            versions = self._versions()
            self.rename_displaced()
            local = set(self._engine.list_collections())
            reserved = self._node.replica.reading(
                lambda db: {each.id[len(prefix) :] for each in db[REPLICA_META].scan(prefix=prefix)}
            )
            self._reserve(local - reserved)
            self._release(reserved - local)
            self._reconciled = versions

    def _displaced(self) -> dict[str, str]:
        replicated = self._node.replica.reading(VelocityDB.list_collections)
        return displaced(self._engine.list_collections(), replicated)

    def rename_displaced(self) -> None:
        """Rename the collections whose names are taken. Requires a read barrier before it."""
        if not self._displaced():
            return
        with self._lock:
            for name, new_name in self._displaced().items():
                if self._rename(name, new_name):
                    self._renamed[new_name] = name
                    logger.warning("node %s: %s", self._node.name, _describe(name, new_name))

    def alert(self) -> str | None:
        """Return an alert while a collection exists that was renamed since the node started."""
        for new_name, name in list(self._renamed.items()):
            if self.exists(new_name):
                return f"warning: {_describe(name, new_name)}"
        return None


def _describe(name: str, new_name: str) -> str:
    return (
        f"local collection {name!r} was renamed to {new_name!r}, because the cluster has a "
        "replicated collection of that name. Copy the documents that you need, then drop it"
    )
