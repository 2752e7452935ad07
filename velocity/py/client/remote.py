"""RemoteBackend: a database that another process serves."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from typing import IO, TYPE_CHECKING, Any

from velocity._core.engine import raise_unmet
from velocity._core.errors import (
    ConfigError,
    NotFoundError,
    QueryTimeoutError,
)
from velocity._core.foreign import Default
from velocity._core.limits import remaining, timeout_error
from velocity.py.api.backend import Admin, Backend, Capabilities, Op
from velocity.py.api.cluster import Cluster
from velocity.py.api.collection import Collection
from velocity.py.api.methods import METHODS, Method, operation_of
from velocity.py.api.reads.watch import Watch
from velocity.py.api.schemes import ConnectOptions
from velocity.py.api.writes.batched_writes import has_progress
from velocity.py.backup.create import BackupReport, Summary, make_backup
from velocity.py.client.conversation import RemoteConversation
from velocity.py.client.fast_path import FastPathCalls, result_of
from velocity.py.client.multiplexer import Multiplexer
from velocity.py.client.pool import DedicatedConnection, Pool
from velocity.py.client.snapshot import ImplicitRemoteSnapshot, RemoteSnapshot
from velocity.py.client.watch import RemoteWatch
from velocity.py.config.cluster import ClusterConfig
from velocity.py.config.settings import NAME_LEASE, Config
from velocity.py.config.tls import endpoint_of
from velocity.py.records.change_event import ChangeEvent
from velocity.py.records.results import Health, Stats, known_fields
from velocity.py.rpc.backend import RpcBackend, RpcCollection, named_ops
from velocity.py.rpc.requests import with_lists
from velocity.py.rpc.snapshot_backend import token_of
from velocity.py.wire.addresses import Address, address_of
from velocity.py.wire.arguments import shielded_call
from velocity.py.wire.frames import CALL, MESSAGE_MAX
from velocity.py.wire.sorts import convert_sort, sent_sort
from velocity.py.wire.values import encoded

if TYPE_CHECKING:
    from velocity.py.api.queue.store import JobStore
    from velocity.py.tls.endpoint import TLSEndpoint


class RemoteBackend(RpcBackend):
    """Sends calls over a pool of connections."""

    has_queue_rules = True

    def __init__(self, pool: Pool, default: Default | None = None) -> None:
        super().__init__()
        self.pool, self.default = pool, default
        self.multiplexer = Multiplexer(pool)
        self.capabilities = Capabilities(native_types=True, snapshots=True)
        self.admin = RemoteAdmin(self)

    def __str__(self) -> str:
        where = ", ".join(address.text for address in self.pool.addresses)
        return f"{where!r}, {'closed' if self.closed else 'served'}"

    def __reduce__(self) -> Any:
        raise TypeError(
            "a database belongs to the process that opened it and cannot be pickled. Send its path "
            "or address, and open it there"
        )

    @property
    def config(self) -> Config:
        return self.server_config()

    def server_config(self) -> Config:
        settings = known_fields(Config, self.call("config", None, True))
        if "cluster" in settings:
            settings["cluster"] = known_fields(ClusterConfig, settings["cluster"])
        cache_size = settings.pop("cache_size")  # a default, or for the server's machine
        config = Config(**settings)
        if config.storage_mode.bounded or config.read_only:
            vars(config)["cache_size"] = cache_size
        return config

    @property
    def closed(self) -> bool:
        return self.pool.closed

    def close(self) -> None:
        self.pool.close()
        self.multiplexer.close()

    def send(
        self,
        method: Method,
        collection: Collection | None,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        session: DedicatedConnection | None = None,
    ) -> Any:
        """`session` holds the connection of a watch, backup, cursor or snapshot."""
        has_deadline = method.bounded and remaining() is not None
        if has_deadline or method.name == "transact":  # the arguments are read more than once
            args, kwargs = with_lists(args, kwargs)
        payload = (
            partial(self._timed_message, method, collection, args, kwargs)
            if has_deadline
            else self.message(method, collection, args, kwargs)
        )
        operation = operation_of(method, args)
        pinned = operation.pinned or bool(token_of(collection))
        reads = operation.only_reads([*args, *kwargs.values()])
        try:
            reply = self.pool.exchange(CALL, payload, reads, session, pinned)
        finally:
            self.writes.count += not reads
        try:
            result = result_of(reply)
        except QueryTimeoutError as error:  # the server knows only the time that was left
            raise (timeout_error() if has_deadline and not has_progress(error) else error) from None
        if method.name == "commit" and isinstance(result, dict):
            _, (name, _), id, *_ = args[0][result["failed"]]
            raise_unmet(name, id, result["unmet"])
        if operation.name == "leader" and result is None and len(self.pool.addresses) > 1:
            self.pool.leave(self.pool.addresses[0].text)  # the node may be partitioned
        return result

    def _timed_message(
        self,
        method: Method,
        collection: Collection | None,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
    ) -> bytes:
        """Return the payload for one attempt, with the time that is left."""
        return self.message(method, collection, args, {**kwargs, "timeout": remaining()})

    def message(
        self,
        method: Method,
        collection: Collection | None,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        limit: int = MESSAGE_MAX,
    ) -> bytes:
        """The payload of a CALL frame."""
        call: dict[str, Any] = {"method": method.wire}
        if method._has_open_ties:
            args, kwargs = list(args), dict(kwargs)
            convert_sort(sent_sort, args, kwargs)
        if method.name == "commit":  # the core then returns an unmet condition as the result
            call["unmet"] = True
        if collection is not None:
            call["collection"] = [collection.name, collection._number]
            if token := token_of(collection):
                call["snapshot"] = token
        if self.default is not None:
            args, kwargs = shielded_call(args, kwargs)
        if kwargs:
            call["kwargs"] = dict(kwargs)
        call["args"] = list(args)  # last, since a value that is nested too deep ends the message
        return encoded(call, self.default, limit)

    def conversation(self) -> RemoteConversation:
        return RemoteConversation(self, self.pool)

    def snapshot(self) -> RemoteSnapshot:
        return RemoteSnapshot(self)

    def implicit_snapshot(self, collections: Sequence[Collection]) -> RemoteSnapshot:
        return ImplicitRemoteSnapshot(self, collections)

    def collection(self, name: str) -> Collection:
        start = time.monotonic()
        handle = RemoteCollection(self, name, self.call("collection", None, name))
        handle._lease_end = start + NAME_LEASE
        return handle

    def watch(
        self,
        collection: Collection,
        filter: Mapping[str, Any] | None,
        since: int | ChangeEvent | None,
    ) -> Watch:
        return RemoteWatch(self, collection, filter, since)


class RemoteCollection(RpcCollection):
    """A collection on a server."""

    _documents: FastPathCalls
    _lease_end = 0.0  # until then the name is known to belong to this collection

    def __init__(self, backend: RemoteBackend, name: str, number: int) -> None:
        super().__init__(backend, name, number)
        self._documents = FastPathCalls(backend, self)

    def _in_batches(self, name: str, args: tuple[Any, ...], kwargs: dict[str, Any]) -> int:
        count: int = self._backend.call(name, self, *args, **kwargs)
        return count

    def _backfill(self, id: str, filter: Mapping[str, Any], fields: Mapping[str, Any]) -> bool:
        return bool(self._backend.call("backfill", self, id, filter, fields))

    def _scope_snapshot(self, database: Backend) -> RemoteSnapshot:
        assert isinstance(self._backend, RemoteBackend)
        return RemoteSnapshot(self._backend, scope=self)

    def _revalidate(self, ops: Sequence[Op]) -> list[int]:
        results: list[int] = self._backend.call("revalidate", None, named_ops(ops))
        return results

    def _job_store(self) -> JobStore:
        from velocity.py.client.queue import RemoteJobStore

        return RemoteJobStore(self._documents.backend, self)

    @property
    def _stale(self) -> bool:
        """Once the lease has expired, ask the server, and renew it."""
        now = time.monotonic()
        if now < self._lease_end and not self._backend.closed:
            return False
        try:
            number = self._documents.current_number()
        except NotFoundError:
            return True
        if number == self._number:
            self._lease_end = now + NAME_LEASE
        return number != self._number


class RemoteAdmin(Admin):
    """Runs each call on the server. The client writes the file of a backup."""

    def __init__(self, backend: RemoteBackend) -> None:
        self._backend = backend

    def stats(self) -> Stats:
        stats: Stats = self._backend.call("stats")
        return stats

    def health(self) -> Health:
        health: Health = self._backend.call("health")
        return health

    def calls(self) -> dict[str, dict[str, Any]]:
        return dict(self._backend.call("calls"))

    def slow_queries(self) -> list[dict[str, Any]]:
        return list(self._backend.call("slow_queries"))

    def flush(self) -> None:
        self._backend.call("flush")

    def compact(self) -> int:
        return int(self._backend.call("compact"))

    def refresh(self, timeout: float) -> None:
        self._backend.call("refresh", None, timeout)

    def backup(
        self,
        file: str | os.PathLike[str],
        since: str | os.PathLike[str] | None,
        progress: Callable[[int], object] | None,
    ) -> BackupReport:
        def write(out: IO[bytes], path: str, before: Summary | None) -> Summary | None:
            with closing(DedicatedConnection()) as connection:
                send = self._backend.send
                send(METHODS["backup"], None, (before,), {}, connection)
                while True:
                    data, count, summary = send(METHODS["read_backup"], None, (), {}, connection)
                    if not data:
                        return summary  # type: ignore[no-any-return]
                    while data:  # a nearly full disk may cause a short write
                        data = data[out.write(data) :]
                    if progress is not None:
                        progress(count)

        return make_backup(file, since, write)

    def owner(self) -> int | None:
        pid: int | None = self._backend.call("owner")
        return pid

    def cluster(self) -> Cluster:
        return Cluster(lambda *args: self._backend.call("cluster", None, *args))


def _server_address(text: str) -> Address:
    try:
        return address_of(text).anchored()
    except ConfigError as error:
        if not isinstance(text, str) or "," not in text:
            raise
        raise ConfigError(
            f"{error}. For several servers, use velocity://HOST:PORT,HOST:PORT"
        ) from None


def open_remote(
    addresses: Sequence[str], options: ConnectOptions, tls: TLSEndpoint | None = None
) -> RemoteBackend:
    """Connect to the first of these servers that responds. `tls` is `options.tls`, if loaded."""
    if not addresses:
        raise ConfigError(
            "connect requires at least one address, such as 127.0.0.1:7101 or unix:PATH"
        )
    known = [_server_address(each) for each in addresses]
    for address in known:
        address.require_tls(options.tls, options.insecure)
    if tls is None and options.tls is not None:
        tls = endpoint_of(options.tls, server=False)
    pool = Pool(known, options.timeout, tls, options.token)
    backend, connection = RemoteBackend(pool, options.default), pool.take()
    reported = known_fields(Capabilities, connection.server_info.capabilities)
    backend.capabilities = replace(
        Capabilities(**reported), reads_may_wait=True, writes_may_wait=True
    )
    pool.keep(connection)
    return backend
