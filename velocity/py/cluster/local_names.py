"""Keeps the names of a node's local collections apart from those of the replicated ones.

The node reserves each name through the Raft log (state/reservations.py). Local collections need no
majority, so a reservation may follow later. If a replicated collection has taken the name by then,
the local one is renamed.
"""

import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, NamedTuple

from velocity._core.engine import Engine
from velocity._core.errors import SchemaError, VelocityError
from velocity._core.loggers import logger
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import METHODS
from velocity.py.cluster.node.node import Node
from velocity.py.cluster.raft.members import REPLICA_META
from velocity.py.cluster.state.catalog_cursor import CatalogCursor, find_collection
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


class _Cursors(NamedTuple):
    """The end of the last reconciliation."""

    local: CatalogCursor
    replicated: CatalogCursor


class LocalNames:
    """`engine` has the local collections, and `rename` renames one of them. Thread-safe."""

    def __init__(self, node: Node, engine: Engine, rename: Callable[[str, str], bool]) -> None:
        self._node, self._engine, self._rename = node, engine, rename
        self._lock = threading.RLock()  # so that a name is not released before it is used
        self._reconciled: _Cursors | None = None  # None: all names must be reconciled
        self._renamed: dict[str, str] = {}  # the former names, by new name

    def exists(self, name: str) -> bool:
        try:
            return find_collection(self._engine, name) is not None
        except SchemaError:
            return False

    @contextmanager
    def changing(self, old: str | None = None, new: str | None = None) -> Iterator[None]:
        """Reserve the name `new` before the block. After it, release either name if it is unused.

        A replicated collection that was created before the reservation is visible in the block.
        """
        with self._lock:
            self._try(self._reserve, new)
            try:
                yield
            finally:
                self._try(self._release, new)
                self._try(self._release, old)

    def _try(self, change: Callable[[list[str]], None], name: object) -> None:
        if isinstance(name, str) and len(name) <= NAME_MAX and self._node.leader is not None:
            try:
                change([name])
            except VelocityError:  # `run` makes up for it
                self._reconciled = None

    def _reserve(self, names: Iterable[str]) -> None:
        self._write("put_many", [[reservation(self._node.name, name), {}] for name in names])

    def _release(self, names: Iterable[str]) -> None:
        unused = (name for name in names if not self.exists(name))
        self._write("delete_many", [reservation(self._node.name, name) for name in unused])

    def _write(self, method: str, items: list[Any]) -> None:
        replica = self._node.replica
        meta = [REPLICA_META, replica.inspecting(lambda db: db[REPLICA_META]._number)]
        for start in range(0, len(items), BATCH_SIZE):
            args = [items[start : start + BATCH_SIZE]]
            call = encoded({"method": METHODS[method].wire, "collection": meta, "args": args})
            self._node.write(call, bounded(2 * PATIENCE) / 2)  # the caller needs time too

    def run(self) -> None:
        """Until the node stops, reconcile the names after each change of a catalog."""
        while not self._node.wait_for_stop(CHECK_INTERVAL):
            with suppress(VelocityError):  # the node reports its outages
                if self._node.leader is not None and self._has_changes():
                    self._node.read_barrier(PATIENCE)
                    self._reconcile()

    def _valid_cursors(self) -> _Cursors | None:
        """Return None if the replica is new."""
        cursors, engine = self._reconciled, self._node.replica.engine
        return cursors if cursors is not None and cursors.replicated.engine is engine else None

    def _has_changes(self) -> bool:
        cursors = self._valid_cursors()
        return cursors is None or not (cursors.local.is_current and cursors.replicated.is_current)

    def _reconcile(self) -> None:
        replica = self._node.replica
        with self._lock:
            cursors = self._valid_cursors() or _Cursors(
                CatalogCursor(self._engine), CatalogCursor(replica.engine)
            )
            self._reconciled = None  # a reservation that fails may still take effect
            with (
                cursors.replicated.advancing(()) as replicated,
                cursors.local.advancing(self._reserved_names()) as local,
            ):
                existing = filter(self.exists, {*local, *replicated})
                if any(find_collection(cursors.replicated.engine, n) is not None for n in existing):
                    self.rename_displaced()
                self._correct_reservations(local)
            self._reconciled = cursors

    def _correct_reservations(self, names: list[str]) -> None:
        ids = [reservation(self._node.name, name) for name in names]
        found = self._node.replica.inspecting(lambda db: db[REPLICA_META].get_many(ids))
        reserved = {name for name, each in zip(names, found, strict=True) if each is not None}
        self._reserve(set(filter(self.exists, names)) - reserved)
        self._release(reserved)

    def _reserved_names(self) -> Iterator[str]:
        """Yield all names that this node has reserved. They are read only on demand."""
        prefix = reservation(self._node.name, "")
        found = self._node.replica.inspecting(lambda db: list(db[REPLICA_META].scan(prefix=prefix)))
        for each in found:
            yield each.id[len(prefix) :]

    def _displaced(self) -> dict[str, str]:
        replicated = self._node.replica.inspecting(VelocityDB.list_collections)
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
