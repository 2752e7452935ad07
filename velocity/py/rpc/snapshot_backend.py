"""The backend and the collection handle of a snapshot that is held elsewhere: on a server
(client/snapshot.py), or in a node's replica (cluster/snapshot.py)."""

from abc import abstractmethod
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from velocity._core.errors import DatabaseClosedError, database_closed
from velocity.py.api.collection import Collection
from velocity.py.api.methods import METHODS, Access, Method
from velocity.py.config.settings import Config
from velocity.py.embedded.snapshot import needs_live_data, reject_write
from velocity.py.rpc.backend import DocumentCalls, RpcBackend, RpcCollection


def check_in_snapshot(method: Method) -> None:
    """Raise unless the collections of a snapshot have this method."""
    if method.access is not Access.READ:
        reject_write()
    if method._follows_writes or method.queue_verb:
        raise needs_live_data(method.name)


class RpcSnapshot(RpcBackend):
    """A BackendSnapshot, which is also the backend of its handles."""

    token: bytes | None = None  # identifies it to its server

    def __init__(self, database: RpcBackend) -> None:
        super().__init__()
        self._database = database
        self.default, self.admin = database.default, database.admin
        self.capabilities = database.capabilities
        self._closed = False

    @abstractmethod
    def _read(
        self,
        method: Method,
        collection: Collection,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        session: Any,
    ) -> Any:
        """Run a call in the snapshot."""

    @property
    def config(self) -> Config:
        return self._database.config

    @property
    def closed(self) -> bool:
        return self._closed or self._database.closed

    def _check_open(self) -> None:
        if self._database.closed:
            raise database_closed()
        if self._closed:
            raise DatabaseClosedError("the snapshot is closed")

    def send(
        self,
        method: Method,
        collection: Collection | None,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        session: Any = None,
    ) -> Any:
        check_in_snapshot(method)
        assert collection is not None
        self._check_open()
        return self._read(method, collection, args, kwargs, session)


class _ReadsById:
    """The DocumentCalls of a snapshot, which has no fast path."""

    edits = False

    def __init__(self, collection: RpcCollection) -> None:
        self._collection = collection

    def request(self, method: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
        default = None
        if method == "get" and len(args) == 2:  # it may be any object, so it is not sent
            default, args = args[1], args[:1]
        found = self._collection._backend.send(METHODS[method], self._collection, args, kwargs)
        return default if found is None else found


class RpcSnapshotCollection(RpcCollection):
    """A collection of an RpcSnapshot."""

    _backend: RpcSnapshot

    def __init__(self, backend: RpcSnapshot, name: str, number: int, level: int) -> None:
        super().__init__(backend, name, number)
        self._known_level = level

    @property
    def _documents(self) -> DocumentCalls:  # type: ignore[override]
        return _ReadsById(self)  # a reference cycle would delay the release of the snapshot

    def _intercept(
        self,
        method: Method,
        function: Callable[..., Any],
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
    ) -> Any:
        check_in_snapshot(method)
        return super()._intercept(method, function, args, kwargs)

    _check_writable = _in_batches = reject_write  # these bypass `_intercept`


def token_of(collection: Collection | None) -> bytes | None:
    """Return the token of the served snapshot that a handle reads, if any."""
    return collection._backend.token if type(collection) is RpcSnapshotCollection else None
