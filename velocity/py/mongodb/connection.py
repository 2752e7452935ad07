"""Connection: the driver's client in this process, and the time limit and errors of each call."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from typing import Any

import pymongo
from bson import CodecOptions
from bson.errors import BSONError
from pymongo import monitoring
from pymongo.collection import Collection
from pymongo.database import Database
from pymongo.errors import PyMongoError
from pymongo.read_concern import ReadConcern
from pymongo.write_concern import WriteConcern

from velocity._core.engine import detect_fork
from velocity._core.errors import ConfigError, DatabaseClosedError, UnavailableError
from velocity.py.api.registry import ConnectOptions
from velocity.py.mongodb.errors import translated
from velocity.py.mongodb.layout import Stored
from velocity.py.mongodb.url import Client, location, new_client
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.runtime.threads import released_on_fork

StoredCollection = Collection[Stored]

MAJORITY = WriteConcern("majority")
WIRE_VERSION_MIN = 21  # MongoDB 7.0


class _CommandCounter(monitoring.CommandListener, threading.local):
    """Counts the commands that a thread has begun to send.

    The driver's last error does not tell whether an earlier attempt reached the server.
    """

    count = 0

    def started(self, event: monitoring.CommandStartedEvent) -> None:
        self.count += 1

    def succeeded(self, event: monitoring.CommandSucceededEvent) -> None:
        pass

    def failed(self, event: monitoring.CommandFailedEvent) -> None:
        pass


class Connection:
    """A thread-safe connection to one database. A forked child gets a client of its own."""

    def __init__(self, url: str, options: ConnectOptions) -> None:
        self.location, self.timeout = location(url), options.timeout
        self.closed = False
        self._url, self._options = url, options
        self._commands = _CommandCounter()
        self._lock = released_on_fork(threading.Lock())
        self._forget_client()
        reset_on_fork(self, Connection._forget_client)
        try:
            self.is_sharded = self._check_deployment()
        except BaseException:
            self.close()
            raise

    def _forget_client(self) -> None:
        self._database: Database[Stored] | None = None
        self._collections: dict[tuple[str, str], StoredCollection] = {}

    def _check_deployment(self) -> bool:
        """Return whether the server is a router of a sharded cluster."""
        with self.call():
            hello = self.database.command("hello")
        is_router = hello.get("msg") == "isdbgrid"
        if not is_router and "setName" not in hello:
            raise ConfigError(
                f"{self.location} is a standalone server, which has no transactions. Restart it "
                "with --replSet rs0 and run rs.initiate(), or connect to a sharded cluster"
            )
        if hello["maxWireVersion"] < WIRE_VERSION_MIN:
            raise ConfigError(f"{self.location} must run MongoDB 7.0 or later. Upgrade the server")
        return bool(is_router)

    @property
    def database(self) -> Database[Stored]:
        detect_fork()
        if self._database is None:
            with self._lock:
                self.check_open()
                if self._database is None:
                    client = new_client(self._url, self._options, self._commands)
                    self._database = client.get_default_database(
                        codec_options=CodecOptions(), write_concern=MAJORITY
                    )
        return self._database

    @property
    def client(self) -> Client:
        return self.database.client

    def collection(self, name: str, read_concern: str = "majority") -> StoredCollection:
        database = self.database
        found = self._collections.get((name, read_concern))
        if found is None:
            found = database.get_collection(name, read_concern=ReadConcern(read_concern))
            self._collections[name, read_concern] = found
        return found

    def command(self, command: dict[str, Any], seconds: float, admin: bool = False) -> Stored:
        """Run a command that changes definitions, and wait until a majority has applied it."""
        with self.call(seconds, writes=True):
            database = self.client.admin if admin else self.database
            return database.command({**command, "writeConcern": MAJORITY.document})

    @contextmanager
    def call(self, seconds: float | None = None, *, writes: bool = False) -> Iterator[None]:
        """Limit the time of the driver calls in a block, and translate their errors.

        Args:
            seconds: The time limit, `math.inf` for none, or None for the database's timeout.
            writes: Whether the block sends a command that takes effect. If so, it must send no
                other. Writes within a transaction do not count, but its commit does.
        """
        self.check_open()
        seconds = self.timeout if seconds is None else seconds
        before = self._commands.count
        try:
            with nullcontext() if seconds == float("inf") else pymongo.timeout(seconds):
                yield
        except (PyMongoError, BSONError) as error:
            attempts = self._commands.count - before if writes else 0
            ours = translated(error, attempts)
            if isinstance(ours, UnavailableError) and not attempts:
                self.check_open()
            raise ours from error

    def check_open(self) -> None:
        if self.closed:
            raise DatabaseClosedError("the database is closed")

    def close(self) -> None:
        detect_fork()
        with self._lock:
            self.closed = True
            database = self._database
        if database is not None:
            with pymongo.timeout(self.timeout):
                database.client.close()
