"""A client's snapshots. Each lasts as long as the connection that opened it (rpc/snapshots.py)."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from velocity._core.engine import detect_fork
from velocity._core.errors import (
    DatabaseClosedError,
    UnavailableError,
    collection_not_found,
    snapshot_revoked,
)
from velocity.py.api.collection import Collection
from velocity.py.api.methods import METHODS, Method
from velocity.py.client.connection import SILENCE, RequestFailed
from velocity.py.client.conversation import RemoteConversation
from velocity.py.client.pool import DedicatedConnection
from velocity.py.rpc.backend import Conversation
from velocity.py.rpc.requests import with_lists
from velocity.py.rpc.snapshot_backend import RpcSnapshot, RpcSnapshotCollection
from velocity.py.rpc.snapshots import Catalog, lost_snapshot
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.runtime.threads import native_lock
from velocity.py.wire.frames import CALL, RESULT
from velocity.py.wire.values import encoded

if TYPE_CHECKING:
    from velocity.py.client.remote import RemoteBackend

NEW_CONNECTIONS_MAX = 64  # that one read opens in search of its snapshot's server

_CLOSE = encoded({"method": METHODS["close_snapshot"].wire})


class RemoteSnapshot(RpcSnapshot):
    """Keeps its own connection idle, and reads over those of the pool."""

    def __init__(
        self,
        database: RemoteBackend,
        collections: Sequence[Collection] = (),
        scope: Collection | None = None,
    ) -> None:
        self._holder = DedicatedConnection()
        super().__init__(database)
        self._pool, self._lock = database.pool, native_lock()  # which guards the idle connection
        self._is_lost = self._is_inherited = False
        reset_on_fork(self, RemoteSnapshot._disown)
        self._pool.close_with(self._holder)
        args = [self._pool.name, [[each.name, each._number] for each in collections]]
        if scope is not None:
            args.append([[scope.name, scope._number]])
        self._catalog: Catalog
        try:
            self.token, self._catalog = database.send(
                METHODS["snapshot"], None, args, {}, self._holder
            )
        except BaseException:
            self._holder.close()
            raise

    def _disown(self) -> None:
        self._closed = self._is_inherited = True

    @property
    def closed(self) -> bool:
        return self._is_lost or super().closed

    def _check_open(self) -> None:
        detect_fork()
        if self._is_inherited:
            raise DatabaseClosedError(
                "the snapshot belongs to the process that opened it",
                remedy="Open a new one after the fork",
            )
        super()._check_open()
        if self._is_lost:
            raise lost_snapshot()

    def close(self) -> None:
        """Wait briefly for the server. A disconnect releases the snapshot too, but later."""
        with suppress(DatabaseClosedError, RequestFailed):
            with self._lock:
                self._closed, connection = True, self._holder.take()
                self._holder.close()
            if connection is None:
                return
            if connection.request_within(SILENCE, CALL, _CLOSE).kind == RESULT:
                self._pool.keep(connection)
            else:
                connection.close()

    def list_collections(self) -> list[str]:
        self._check_open()
        return sorted(self._catalog)

    def collection(self, name: str) -> Collection:
        self._check_open()
        if isinstance(name, str) and (entry := self._catalog.get(name)):
            return RpcSnapshotCollection(self, name, *entry)
        self.call("level", RpcSnapshotCollection(self, name, 0, 0))  # raises the server's reason
        raise collection_not_found(name)

    def conversation(self) -> Conversation:
        return RemoteConversation(self, self._pool)

    def _read(
        self,
        method: Method,
        collection: Collection,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        session: Any,
    ) -> Any:
        self._check_connection()
        send = partial(self._database.send, method, collection, *with_lists(args, kwargs))
        try:
            return self._on_own_server(send, session)
        except (DatabaseClosedError, UnavailableError) as error:
            if error.code == "snapshot_lost":  # the pool has moved to another server
                self._lose()
            self._check_connection()
            raise

    def _on_own_server(
        self, send: Callable[[DedicatedConnection], Any], session: DedicatedConnection | None
    ) -> Any:
        """Try connections until one reaches the snapshot's server. Behind a load balancer or a DNS
        name, those to the same address can lead to different nodes."""
        route, tried = session or DedicatedConnection(), []
        try:
            for _ in range(self._pool.idle_count + NEW_CONNECTIONS_MAX):
                try:
                    return send(route)
                except DatabaseClosedError as error:
                    if error.code != "snapshot_lost" or route.address != self._holder.address:
                        raise
                self._check_connection()
                if connection := route.take():
                    tried.append(connection)
            while tried:
                tried.pop().close()
            raise lost_snapshot()
        finally:
            if session is None and (connection := route.take()):
                tried.append(connection)  # last, so that the next read takes it first
            for connection in tried:
                self._pool.keep(connection)

    def _check_connection(self) -> None:
        with self._lock:
            if self._holder.has_ended():
                self._lose()
                raise lost_snapshot()

    def _lose(self) -> None:
        with self._lock:
            self._is_lost = True
            self._holder.close()


class ImplicitRemoteSnapshot(RemoteSnapshot):
    """Serves one call, so its reads and its cursors all use the connection that holds it."""

    def conversation(self) -> Conversation:
        return _HeldConversation(self, self._holder)

    def _read(
        self,
        method: Method,
        collection: Collection,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        session: Any,
    ) -> Any:
        try:
            return self._database.send(method, collection, args, kwargs, self._holder)
        except DatabaseClosedError:
            self._check_open()
            raise snapshot_revoked("its connection was lost or its server has changed") from None


class _HeldConversation:
    """A cursor on the connection of an implicit snapshot."""

    def __init__(self, snapshot: RpcSnapshot, holder: DedicatedConnection) -> None:
        self._snapshot, self._holder = snapshot, holder

    def send(self, method: Method, collection: Collection, kwargs: Mapping[str, Any]) -> Any:
        return self._snapshot.send(method, collection, (), kwargs, self._holder)

    def end(self, is_idle: bool) -> None:
        """The server closes the cursor with the snapshot, or when the next one is opened."""
