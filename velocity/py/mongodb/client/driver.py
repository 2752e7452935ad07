"""Driver: pymongo's client in one process, and the thread that supervises it.

A call without a time limit must still end if a server is unresponsive. The driver's heartbeats
cover the servers that it is connected to. But a router waits for an unresponsive shard for ever, so
the thread probes the shards of each overdue command, and kills the command if they do not respond.
Likewise, a primary that has the vote of an arbiter waits for ever for a majority to replicate to.
So the thread also kills an overdue command that needs one, if replication has stopped.
"""

import os
import threading
import time
from contextlib import suppress
from functools import cache
from typing import Any

import pymongo
from bson import CodecOptions
from pymongo.errors import PyMongoError
from pymongo.server_description import ServerDescription
from pymongo.write_concern import WriteConcern

from velocity._core.errors import ConfigError, UnavailableError
from velocity.py.mongodb.client import errors
from velocity.py.mongodb.client.commands import Commands, Running
from velocity.py.mongodb.client.url import Url
from velocity.py.mongodb.layout import Stored
from velocity.py.runtime.wakeup import Wakeup

Client = pymongo.MongoClient[Stored]

MAJORITY = WriteConcern("majority")

# Times in seconds.
HEARTBEAT_MIN, HEARTBEAT_MAX = 0.5, 10.0  # the driver's minimum and its default
CLOSE_TIMEOUT = 1.0  # for ending the sessions, which the server also does after 30 minutes
LAG_MAX = 60.0  # of replication that advances; MongoDB throttles writes to keep it below 10


class _Pin(threading.local):
    """Directs the commands of a thread to one router."""

    address: object = None

    def __call__(self, servers: list[ServerDescription]) -> list[ServerDescription]:
        address = self.address
        return servers if address is None else [each for each in servers if each.address == address]


class Driver:
    """It connects in the background. Raises ConfigError for an invalid setting."""

    def __init__(self, url: Url, timeout: float, commands: Commands) -> None:
        self._timeout, self._commands, self._pin = timeout, commands, _Pin()
        self._pid = os.getpid()
        self._closing = threading.Lock()  # acquired once
        self._stop = Wakeup()
        self.client = self._new_client(url)
        self.database = self.client.get_default_database(
            codec_options=CodecOptions(), write_concern=MAJORITY
        )
        threading.Thread(target=self._supervise, name="velocity-mongodb", daemon=True).start()

    def _new_client(self, url: Url) -> Client:
        heartbeat = min(max(self._timeout, HEARTBEAT_MIN), HEARTBEAT_MAX)
        settings: dict[str, Any] = {
            "appName": "velocitydb",
            "serverSelectionTimeoutMS": 1000 * self._timeout,
            "connectTimeoutMS": 1000 * self._timeout,
            "heartbeatFrequencyMS": int(1000 * heartbeat),
            "maxPoolSize": None,  # hung calls must not keep the probes from a connection
            **url.settings,
        }
        try:
            return pymongo.MongoClient(
                url.location,
                connect=True,
                event_listeners=[self._commands],
                server_selector=self._pin,
                **settings,
            )
        except (PyMongoError, ValueError, TypeError, OSError) as error:
            reason = url.redacted(str(error))
        # Outside the handler, so that the driver's error is not kept as the context.
        if errors.is_dns_failure(reason):
            raise UnavailableError(f"cannot resolve {url.location}: {reason:.300}", "not-applied")
        if reason.startswith("Private key"):
            reason = (
                "cannot load tlsCertificateKeyFile. It must have a certificate and its private "
                "key, and an encrypted key requires the correct tlsCertificateKeyFilePassword"
            )
        raise ConfigError(f"invalid MongoDB URL: {reason:.300}")

    def close(self) -> None:
        """Close the client, unless it belongs to the parent process."""
        if self._pid == os.getpid() and self._closing.acquire(blocking=False):
            self._stop.set()
            with suppress(PyMongoError), pymongo.timeout(CLOSE_TIMEOUT):
                self.client.close()

    def close_later(self) -> None:
        """Like `close`, but safe in a finalizer, which may run while the driver holds a lock."""
        if self._pid == os.getpid():
            self._stop.set()

    def _supervise(self) -> None:
        while not self._stop.wait(self._timeout / 2):
            self._kill_stalled()
        self.close()

    def _kill_stalled(self) -> None:
        responds, replicates = cache(self._shards_respond), cache(self._replicates)
        for thread, running in self._commands.running.copy().items():
            if time.monotonic() - running.since < self._timeout / 2:
                continue
            collection = _collection_of(running)
            needs_majority = collection is not None and _needs_majority(running)
            if not responds(collection) or (needs_majority and not replicates(collection)):
                self._kill(thread, running)

    def _shards_respond(self, collection: str | None) -> bool:
        """Both probes read only metadata, on each shard of the collection or of the cluster."""
        if self.client.topology_description.topology_type_name == "ReplicaSetWithPrimary":
            return True
        return self._probe({"count": collection} if collection else {"dbStats": 1}) is not None

    def _replicates(self, collection: str) -> bool:
        """Whether a collection's shards each have a majority, which a linearizable read awaits.

        A large write can delay that read, but the time that a majority has reached then advances.
        A router reports only the latest such time of its shards, so the delay also has a limit.
        """

        def count(level: str) -> Stored | None:
            return self._probe({"count": collection, "readConcern": {"level": level}})

        def majority_time() -> object:
            return (count("majority") or {}).get("operationTime")

        deadline, reached = time.monotonic() + LAG_MAX, majority_time()
        while count("linearizable") is None:
            before, reached = reached, majority_time()
            if reached == before or time.monotonic() > deadline:
                return False
        return True

    def _probe(self, command: Stored) -> Stored | None:
        """Return the reply, which is empty after a refusal, or None if a server is unavailable."""
        try:
            with pymongo.timeout(self._timeout):
                return self.database.command(command)
        except PyMongoError as error:
            return None if errors.is_unavailable(error) else {}

    def _kill(self, thread: int, running: Running) -> None:
        """A user needs no privilege to list and kill their own operations."""
        if self.client.options.load_balanced:
            return  # an operation's id could be that of another operation on another router
        session = running.event.command["lsid"]["id"]
        pipeline: list[Stored] = [
            {"$currentOp": {"localOps": True}},
            {"$match": {"$or": [{"lsid.id": session}, {"command.lsid.id": session}]}},
            {"$project": {"opid": 1}},  # a command can have dates outside Python's range
        ]
        self._pin.address = running.event.connection_id
        try:
            with suppress(PyMongoError), pymongo.timeout(self._timeout):
                for operation in list(self.client.admin.aggregate(pipeline)):
                    if self._commands.running.get(thread) is running:
                        self.client.admin.command("killOp", op=operation["opid"])
        finally:
            self._pin.address = None


def _needs_majority(running: Running) -> bool:
    """Whether a command writes, or reads a state that a majority may not have yet."""
    command = running.event.command
    concern = command.get("readConcern", {})
    is_recent = concern.get("level") in ("snapshot", "linearizable")
    return is_recent or "afterClusterTime" in concern or "writeConcern" in command


def _collection_of(running: Running) -> str | None:
    command, name = running.event.command, running.event.command_name
    target = command.get("collection" if name == "getMore" else name)
    return target if isinstance(target, str) and not target.startswith("$cmd") else None
