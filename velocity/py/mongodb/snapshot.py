"""MongoSnapshot: the collections at one cluster time, and their read-only handles."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from velocity._core.errors import ConfigError, collection_not_found
from velocity.py.api.collection import Collection
from velocity.py.api.methods import Access, Method
from velocity.py.embedded.snapshot import needs_live_data, reject_write
from velocity.py.mongodb.client.errors import UNSUPPORTED, RejectedError
from velocity.py.mongodb.querying import QueryingCollection
from velocity.py.mongodb.reads.source import Source
from velocity.py.mongodb.reads.states import SnapshotState

if TYPE_CHECKING:
    from velocity.py.mongodb.backend import MongoBackend


class MongoSnapshot:
    """Implements `BackendSnapshot`. Raises ConfigError if the server has no snapshot reads."""

    def __init__(self, backend: MongoBackend) -> None:
        self.backend = backend
        try:
            self.state = SnapshotState(backend.definitions)
        except RejectedError as error:
            if error.code not in UNSUPPORTED:
                raise
            raise ConfigError(
                f"{backend.connection.location} does not support snapshot reads "
                f"(error {error.code})",
                remedy="Use a replica set or a sharded cluster of MongoDB 7.0 or later",
            ) from error
        self._release = backend.admin.track_snapshot(self.state)

    @property
    def closed(self) -> bool:
        return self.state.closed or self.backend.closed

    def close(self) -> None:
        self.state.closed = True
        self._release()

    def list_collections(self) -> list[str]:
        self.check_open()
        return sorted(self.state.definitions)

    def collection(self, name: str) -> Collection:
        self.check_open()
        if not isinstance(name, str) or name not in self.state.definitions:
            with self.backend._stages.stage() as stage:
                stage.collection(name)  # validates the name
            raise collection_not_found(name)
        return MongoSnapshotCollection(self, name)

    def check_open(self) -> None:
        self.backend.check_open()
        self.state.check_open()


class MongoSnapshotCollection(QueryingCollection):
    """A collection with the documents and the definition that it had in a snapshot."""

    _state: SnapshotState

    def __init__(self, snapshot: MongoSnapshot, name: str) -> None:
        super().__init__(snapshot.backend, snapshot.state.definitions[name].entry)
        self._snapshot, self._state = snapshot, snapshot.state

    @property
    def _source(self) -> Source:
        backend, state = self._backend, self._state
        backend.check_open()
        definition = state.definition(self.name)
        return Source(backend.connection, backend.definitions, definition, state=state)

    def _current_source(self) -> Source:
        return self._source

    @property
    def _stale(self) -> bool:
        return False

    def _sibling(self, name: str) -> Collection:
        return self._snapshot.collection(name)

    def _estimated_count(self) -> int:
        return len(self)

    def _frozen_count(
        self, filter: Mapping[str, Any], count: Callable[[], int]
    ) -> Callable[[], int]:
        return count

    def _intercept(
        self,
        method: Method,
        function: Callable[..., Any],
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
    ) -> Any:
        self._snapshot.check_open()
        if method.access is not Access.READ:
            reject_write()
        if method._follows_writes:
            raise needs_live_data(method.name)
        return super()._intercept(method, function, args, kwargs)

    # These are not intercepted.
    import_file = _in_batches = _check_output = _check_writable = reject_write
