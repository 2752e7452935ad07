"""Backend: the interface between the public handles and whatever stores the documents.

VelocityDB, Collection and Transaction check arguments and implement the query and update languages
on these primitives. docs/guides/storage-backends.md explains how to write a backend.
"""

from __future__ import annotations

import os
from abc import abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Protocol

from velocity._core.document import Document
from velocity._core.errors import ConfigError
from velocity._core.foreign import Default, Fields, TimeToLive
from velocity.py.api.cluster import Cluster
from velocity.py.api.methods import Call
from velocity.py.backup.create import BackupReport
from velocity.py.config.settings import Config
from velocity.py.embedded.watch import Watch
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.enums import Consistency
from velocity.py.records.index_info import IndexDefinition, IndexInfo
from velocity.py.records.results import Health, Stats
from velocity.py.schema.definition import Schema

if TYPE_CHECKING:
    from velocity.py.api.collection import Collection

# One condition or write of Backend.apply: kind, collection, id, fields, ttl, expected stamp.
Op = tuple[str, "Collection", str | None, Fields | None, TimeToLive | None, int | None]


@dataclass(frozen=True)
class Capabilities:
    """The optional features of a database.

    Attributes:
        writable: Writes are accepted.
        atomic: Transactions, compare_and_swap, find_one_and_update and the like are supported.
        queries_in_transactions: A transaction may scan, find and count.
        unique_indexes: Indexes and schema fields may be unique.
        explain: Collection.explain is supported.
        watch: Collection.watch is supported.
        search: Collection.search is supported.
        backup: VelocityDB.backup is supported.
        reads_may_wait: A read by id may block, so velocity.aio runs it in a thread.
        writes_may_wait: The same for a write.
    """

    writable: bool = True
    atomic: bool = True
    queries_in_transactions: bool = True
    unique_indexes: bool = True
    explain: bool = True
    watch: bool = True
    search: bool = True
    backup: bool = True
    reads_may_wait: bool = True
    writes_may_wait: bool = True


def unsupported(feature: str) -> ConfigError:
    """The error for a feature that a backend does not have."""
    return ConfigError(f"this database's backend does not support {feature}")


class DocumentScan(Iterator[Any], Protocol):
    """The documents of an id range, or their ids."""

    def next_nowait(self) -> Any:
        """Return the next item if that takes no I/O, else None."""


class Admin:
    """The monitoring and maintenance calls of a database, which VelocityDB documents. These
    defaults suit a backend that leaves both to its storage."""

    def stats(self) -> Stats:
        return Stats()

    def health(self) -> Health:
        return Health.of({})

    def calls(self) -> dict[str, dict[str, Any]]:
        return {}

    def slow_queries(self) -> list[dict[str, Any]]:
        return []

    def flush(self) -> None:
        pass

    def compact(self) -> int:
        return 0

    def refresh(self, timeout: float) -> None:
        pass

    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None,
        progress: Callable[[int], object] | None,
    ) -> BackupReport:
        raise unsupported("backup")

    def owner(self) -> int | None:
        return None

    def cluster(self) -> Cluster:
        raise ConfigError("this database is no node of a cluster: cluster=ClusterConfig(...)")

    def monitor_certificate(self, path: str | os.PathLike[str]) -> None:
        """Have health() warn before this certificate expires."""


class Backend(Protocol):
    """One open database. Any thread may call any method.

    A closed backend raises DatabaseClosedError, and a call on a dropped collection NotFoundError.
    str() gives the location and the state, for the repr of VelocityDB.
    """

    capabilities: Capabilities
    admin: Admin
    default: Default | None  # converts values that documents cannot hold, as in Config

    @property
    @abstractmethod
    def config(self) -> Config: ...

    @property
    @abstractmethod
    def closed(self) -> bool: ...

    @abstractmethod
    def close(self) -> None:
        """Idempotent."""

    # --- the catalog ---

    @abstractmethod
    def list_collections(self) -> list[str]:
        """Return the names, sorted."""

    @abstractmethod
    def collection(self, name: str) -> Collection:
        """Return a handle, which VelocityDB caches. Raises NotFoundError."""

    @abstractmethod
    def create_collection(
        self, name: str, schema: Schema | None, level: Consistency | None
    ) -> bool:
        """Return False if the name is taken. A level of None is the database's default."""

    @abstractmethod
    def drop_collection(self, name: str) -> None:
        """Raises NotFoundError."""

    @abstractmethod
    def schema(self, collection: Collection) -> Schema | None: ...

    @abstractmethod
    def evolve(self, collection: Collection, schema: Schema | None) -> None: ...

    @abstractmethod
    def indexes(self, collection: Collection) -> list[IndexInfo]: ...

    @abstractmethod
    def create_index(self, collection: Collection, index: IndexDefinition) -> None: ...

    @abstractmethod
    def drop_index(self, collection: Collection, name: str) -> None: ...

    # --- documents ---

    @abstractmethod
    def read(self, collection: Collection, ids: list[str]) -> list[Document | None]:
        """Return the document of each id, or None. Raises SchemaError for an invalid id."""

    @abstractmethod
    def scan(
        self,
        collection: Collection,
        low: bytes,
        high: bytes | None,
        reverse: bool = False,
        limit: int | None = None,
        ids: bool = False,
    ) -> DocumentScan:
        """Iterate over the documents with low <= id < high in UTF-8, or only over their ids."""

    @abstractmethod
    def find(
        self,
        collection: Collection,
        filter: Mapping[str, Any],
        sort: Any = None,
        skip: int = 0,
        limit: int | None = None,
    ) -> list[Document]:
        """Return the matches, sorted as for Collection.find. Raises QueryError."""

    @abstractmethod
    def validate(self, op: Op) -> Mapping[str, Any]:
        """Return the fields that a write of a complete document would store, with the schema's
        defaults unless it is a "rewrite". Raises SchemaError. Nothing is written."""

    @abstractmethod
    def apply(self, ops: Iterable[Op]) -> list[int]:
        """Check the conditions and apply the writes atomically, as Engine.apply does.

        The id, fields and ttl of an operation are validated before the next one is requested, so
        that the caller knows which one an error is about. If `ops` raises, nothing is written.
        """

    @abstractmethod
    def change_count(self, collection: Collection) -> int:
        """Return a number that rises with every change, for the condition "unchanged"."""

    # --- optional ---

    def watch(
        self,
        collection: Collection,
        filter: Mapping[str, Any] | None,
        since: int | ChangeEvent | None,
    ) -> Watch:
        raise unsupported("watch")

    def intercept(self, call: Call) -> Any:
        """Return the result of a public call. Override this to run a call in one step where the
        data is, or to refuse it."""
        return call.run()

    def current(self) -> Backend:
        """Return the backend to use in this process, which may be another one after a fork."""
        return self

    def prepare_for_tasks(self) -> None:
        """Called by velocity.aio, whose tasks make consecutive calls from different threads."""
        return None
