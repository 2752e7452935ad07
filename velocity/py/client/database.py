"""RemoteDatabase: a served database, with the methods of VelocityDB.

Those that are not here are made from the methods of VelocityDB, and call them where the database
is.
"""

from __future__ import annotations

import inspect
import os
import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, cast

from velocity._core.errors import ConfigError, DatabaseClosedError
from velocity._core.foreign import Default
from velocity.py.api.cluster import Cluster
from velocity.py.api.database import VelocityDB
from velocity.py.api.methods import DATABASE, only_reads
from velocity.py.api.transaction import Transaction
from velocity.py.backup.create import BackupReport
from velocity.py.client.backup import backup
from velocity.py.client.collection import RemoteCollection
from velocity.py.client.fast_path import result_of
from velocity.py.client.multiplexer import Multiplexer
from velocity.py.client.pool import DedicatedConnection, Pool
from velocity.py.client.transaction import RemoteTransaction
from velocity.py.config.settings import NAME_LEASE, Config, seconds_setting
from velocity.py.config.tls import TLSConfig, tls_setting
from velocity.py.embedded.collection import Collection
from velocity.py.records.enums import Consistency
from velocity.py.schema.definition import Schema
from velocity.py.wire.addresses import address_of
from velocity.py.wire.arguments import shielded_call
from velocity.py.wire.frames import CALL, MESSAGE_MAX
from velocity.py.wire.values import encoded


class RemoteEngine:
    """What VelocityDB's own methods and velocity.aio ask of an engine, for a served database."""

    reads_may_wait = writes_may_wait = True

    def __init__(self, db: RemoteDatabase, default: Default | None) -> None:
        self._db = db
        self.default = default

    def __reduce__(self) -> Any:
        raise TypeError(
            "a database belongs to the process that opened it and cannot be pickled: "
            f"send {self._db._way}, and open it there"
        )

    @property
    def closed(self) -> bool:
        return self._db._pool.closed

    def apply(self, ops: Iterable[tuple[Any, ...]]) -> list[int]:
        """As Engine.apply."""
        if self.closed:
            raise DatabaseClosedError("the database is closed: open it again")
        named = [[kind, [it.name, it._number], *rest] for kind, it, *rest in ops]
        versions: list[int] = self._db._call("_apply", None, (named,)) if named else []
        return versions


class Writes(threading.local):
    """Calls of a thread that may have changed something: its scans see what they did."""

    count = 0


class RemoteDatabase(VelocityDB):
    """A database that another process has open and serves."""

    _collection_type: type[RemoteCollection] = RemoteCollection
    _way = "the address"  # by which another process gets to it

    def __init__(self, pool: Pool, default: Default | None = None) -> None:
        self._engine = cast(Any, RemoteEngine(self, default))
        self._pool = pool
        self._multiplexer = Multiplexer(pool)
        self._remote: dict[str, RemoteCollection] = {}
        self._writes: Any = Writes()  # in velocity.aio one for all threads

    def __repr__(self) -> str:
        where = ", ".join(address.text for address in self._pool.addresses)
        return f"<velocity.VelocityDB {where!r}, {'closed' if self.closed else 'served'}>"

    @property
    def config(self) -> Config:  # type: ignore[override]
        """The settings of the database where it is open."""
        return Config(**self._call("_config", None))

    def close(self) -> None:
        """End the connections. The database itself stays open where it is served. Idempotent."""
        self._pool.close()
        self._multiplexer.close()

    def _call(
        self,
        method: str,
        collection: Any = None,
        args: Sequence[Any] = (),
        kwargs: Mapping[str, Any] | None = None,
        line: DedicatedConnection | None = None,
    ) -> Any:
        """What a method of the database or of a collection gives, called where they are."""
        payload = self._message(method, collection, args, kwargs or {})
        reads = only_reads(method, [*args, *(kwargs or {}).values()])
        try:
            reply = self._pool.exchange(CALL, payload, reads, line)
        finally:
            self._writes.count += not reads
        return result_of(reply)

    def _message(
        self,
        method: str,
        collection: Any,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        most: int = MESSAGE_MAX,
    ) -> bytes:
        call: dict[str, Any] = {"method": method}
        if collection is not None:
            call["collection"] = [collection.name, collection._number]
        if self._engine.default is not None:
            args, kwargs = shielded_call(args, kwargs)
        if kwargs:
            call["kwargs"] = dict(kwargs)
        call["args"] = list(args)  # last, as what is nested too deep ends the message
        return encoded(call, self._engine.default, most)

    @property
    def owner(self) -> int | None:
        """The pid of the process that has the database open."""
        pid: int | None = self._call("owner")
        return pid

    @property
    def cluster(self) -> Cluster:
        return Cluster(lambda *args: self._call("_cluster", None, args))

    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None = None,
        *,
        progress: Callable[[int], object] | None = None,
    ) -> BackupReport:
        return backup(self, file, since, progress)

    def _handle(self, name: str) -> Collection:
        """The cached handle while its lease lasts. After that the server is asked whether the name
        still belongs to the same collection."""
        known = self._remote.get(name) if isinstance(name, str) else None
        now = time.monotonic()
        if known is None or self.closed or now >= known._lease_end:
            if known is None or not known._documents.confirm():
                known = self._keep_handle(name, self._call("_collection", None, (name,)))
            known._lease_end = now + NAME_LEASE
        return cast(Collection, known)

    def _keep_handle(self, name: str, number: int) -> RemoteCollection:
        """The one handle of the collection that has this name and number."""
        known = self._remote.get(name)
        if known is None:
            known = self._remote.setdefault(name, self._collection_type(self, name, number))
        if known._number != number:
            known = self._remote[name] = self._collection_type(self, name, number)
        return known

    def create_collection(
        self,
        name: str,
        schema: Schema | Mapping[str, Any] | None = None,
        *,
        consistency: Consistency | str | None = None,
        if_not_exists: bool = False,
    ) -> Collection:
        settings = {"consistency": consistency, "if_not_exists": if_not_exists}
        number = self._call("_create_collection", None, (name, schema), settings)
        return cast(Collection, self._keep_handle(name, number))

    def drop_collection(self, name: str) -> None:
        if isinstance(name, str):
            self._remote.pop(name, None)
        self._call("drop_collection", None, (name,))

    def __contains__(self, name: object) -> bool:
        return name in self.list_collections()

    def transaction(self) -> Transaction:
        self._check_open()
        return RemoteTransaction(self)


def _calls(name: str) -> Callable[..., Any]:
    def call(self: RemoteDatabase, /, *args: Any, **kwargs: Any) -> Any:
        return self._call(name, None, args, kwargs)

    return call


def _calls_of(name: str) -> Callable[..., Any]:
    """The method of the collection that is named first."""

    def call(self: RemoteDatabase, collection: str, *args: Any, **kwargs: Any) -> Any:
        return getattr(self.collection(collection), name)(*args, **kwargs)

    return call


def _named_first() -> set[str]:
    """Methods of the database that have a collection's name as their first argument."""
    both = {name for name in vars(VelocityDB).keys() & set(dir(Collection)) if name[0] != "_"}
    return both - vars(RemoteDatabase).keys() - _INHERITED


_INHERITED = {"compare_and_swap", "indexes", "query"}  # they ask a collection's handle already
for _name in DATABASE.keys() - vars(RemoteDatabase).keys() - _INHERITED:
    setattr(RemoteDatabase, _name, _calls(_name))
for _name in _named_first():
    setattr(RemoteDatabase, _name, _calls_of(_name))
for _name, _call in vars(RemoteDatabase).items():
    _method = getattr(VelocityDB, _name, None)
    if not _name.startswith("_") and callable(_method) and _call.__doc__ is None:
        _call.__name__, _call.__qualname__ = _name, f"RemoteDatabase.{_name}"
        _call.__doc__ = inspect.getdoc(_method)
        _call.__signature__ = inspect.signature(_method)


def open_remote(
    addresses: Sequence[str],
    tls: TLSConfig | None,
    timeout: float,
    default: Default | None,
    insecure: bool,
) -> RemoteDatabase:
    """As velocity.connect."""
    if not addresses:
        raise ConfigError("connect: wants an address, such as 127.0.0.1:7101 or unix:PATH")
    known = [address_of(each).anchored() for each in addresses]
    for address in known:
        address.require_tls(tls_setting(tls), insecure)
    pool = Pool(known, seconds_setting("timeout", timeout), tls)
    pool.keep(pool.take())
    return RemoteDatabase(pool, default)
