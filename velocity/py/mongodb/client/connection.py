"""Connection: the driver in this process, and the time limit and errors of each call.

Connecting checks that the deployment is suitable. A denied call names the missing privilege, where
MongoDB's own message quotes the command.
"""

import os
import re
import sys
import threading
import time
import weakref
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from typing import Any

import pymongo
from bson import Timestamp
from bson.errors import BSONError
from pymongo.collection import Collection
from pymongo.database import Database
from pymongo.errors import PyMongoError
from pymongo.read_concern import ReadConcern
from pymongo.server_type import SERVER_TYPE

from velocity._core.engine import detect_fork
from velocity._core.errors import (
    ConfigError,
    PermissionDeniedError,
    UnavailableError,
    VelocityError,
    database_closed,
)
from velocity._core.limits import check, timeout_error
from velocity.py.api.schemes import ConnectOptions
from velocity.py.mongodb.client import errors
from velocity.py.mongodb.client.commands import Commands
from velocity.py.mongodb.client.driver import MAJORITY as MAJORITY
from velocity.py.mongodb.client.driver import Client, Driver
from velocity.py.mongodb.client.held_locks import held_locks
from velocity.py.mongodb.client.redaction import redact
from velocity.py.mongodb.client.url import parse
from velocity.py.mongodb.layout import Stored
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.runtime.shutdown import close_at_exit
from velocity.py.runtime.threads import released_on_fork

StoredCollection = Collection[Stored]

# Times in seconds.
POLL = 0.002
TIMEOUT_MAX = 24 * 3600.0
UNLIMITED = 2e6  # and above; maxTimeMS has 31 bits

_NO_LIMIT = nullcontext()
_inherited: list[Driver] = []  # a parent's; freeing one would warn that it is not closed

WIRE_VERSION_MIN = 21  # MongoDB 7.0
_ALWAYS_MAJORITY = "addShardToZone", "updateZoneKeyRange"  # they reject a write concern


# The actions that a command or the first stage of a pipeline requires, unless that is only `find`.
_ACTIONS = {
    "insert": ("insert",),
    "update": ("update", "insert"),
    "delete": ("remove",),
    "findAndModify": ("find", "update", "insert", "remove"),
    "create": ("createCollection",),
    "createIndexes": ("createIndex",),
    "drop": ("dropCollection",),
    "dropIndexes": ("dropIndex",),
    "shardCollection": ("enableSharding",),
    "$changeStream": ("find", "changeStream"),
    "$collStats": ("collStats",),
    "$indexStats": ("indexStats",),
    "$currentOp": ("inprog",),
}
_READS = ("find", "getMore", "count", "distinct", "explain", "aggregate")

# Built-in roles, from the least powerful, with the actions that they add.
_DATABASE_ROLES = {
    "read": ("find", "changeStream", "collStats", "dbStats", "listCollections", "listIndexes"),
    "readWrite": (
        "insert", "update", "remove", "createCollection", "createIndex", "dropCollection",
        "dropIndex",
    ),
    "dbAdmin": ("collMod", "compact", "validate"),
}  # fmt: skip
_ADMIN_ROLES = {
    "clusterMonitor": (
        "getParameter", "indexStats", "inprog", "listShards", "replSetGetStatus", "serverStatus",
    ),
    "enableSharding": ("enableSharding",),
    "clusterManager": ("appendOplogNote",),
}  # fmt: skip
_ON_DATABASE = {"enableSharding", "indexStats"}.union(*_DATABASE_ROLES.values())


class Connection:
    """A thread-safe connection to one database. A forked child gets a client of its own."""

    def __init__(self, url: str, options: ConnectOptions) -> None:
        if options.tls is not None or options.token is not None:
            raise ConfigError(
                "tls and token do not apply to MongoDB. Put the settings in the URL, as in "
                "mongodb://user:password@host/database?tls=true&tlsCAFile=ca.pem"
            )
        if not options.timeout:
            raise ConfigError("timeout must be positive for MongoDB, got 0")
        self._url = parse(url)
        self.location, self.timeout = self._url.location, min(options.timeout, TIMEOUT_MAX)
        self.closed = self.is_sharded = False
        self._lock = released_on_fork(threading.RLock())
        self._driver: Driver | None = None
        self._reset()
        reset_on_fork(self, Connection._reset)
        close_at_exit(self)
        try:
            self.timeout = min(self.client.options.timeout or self.timeout, self.timeout)
            self._connect()
        except BaseException:
            self.close()
            raise

    def _reset(self) -> None:
        if self._driver is not None:
            _inherited.append(self._driver)
        self._driver, self.owner_pid = None, os.getpid()
        self._commands = Commands()
        self._collections: dict[tuple[str, str], StoredCollection] = {}
        self._calls: list[None] = []  # one item for each call in progress

    def _connect(self) -> None:
        client = self.client
        deadline = time.monotonic() + min(self.timeout, client.options.server_selection_timeout)
        _await_handshakes(client, self.location, deadline)
        try:
            with self.call(max(deadline - time.monotonic(), POLL)):
                hello = client.admin.command("hello")
            self.is_sharded = _is_sharded(client, self.location, hello)
            if not self._url.has_credentials:
                with self.call():  # requires a login if the server does, but no privilege
                    client.admin.command("refreshSessions", [])
        except UnavailableError as error:
            raise _unreachable(client, self.location, error) from None
        except ValueError as error:
            if not str(error).startswith("SASLprep"):
                raise
            raise ConfigError("invalid MongoDB URL: the password has invalid characters") from None

    @property
    def database(self) -> Database[Stored]:
        detect_fork()
        return (self._driver or self._start_driver()).database

    def _start_driver(self) -> Driver:
        with self._lock:
            self.check_open()
            if self._driver is None:
                self._driver = Driver(self._url, self.timeout, self._commands)
                closing = weakref.finalize(self, self._driver.close_later)
                closing.atexit = False  # the program's exit handlers may still use the database
            return self._driver

    @property
    def client(self) -> Client:
        return self.database.client

    @property
    def documents_received(self) -> int:
        """The number of documents that the cursors of this thread have received so far."""
        return self._commands.thread.received

    def collection(self, name: str, read_concern: str = "majority") -> StoredCollection:
        detect_fork()
        found = self._collections.get((name, read_concern))
        if found is None:
            found = self.database.get_collection(name, read_concern=ReadConcern(read_concern))
            self._collections[name, read_concern] = found
        return found

    def command(self, command: dict[str, Any], seconds: float, admin: bool = False) -> Stored:
        """Run a command that changes definitions, and wait until a majority has applied it."""
        with self.call(seconds, writes=True):
            database = self.client.admin if admin else self.database
            if next(iter(command)) not in _ALWAYS_MAJORITY:
                command = {**command, "writeConcern": MAJORITY.document}
            reply = database.command(command)
            errors.check_write_concern(reply)
            return reply

    def cluster_time(self) -> Timestamp:
        """Return a time that includes all acknowledged writes.

        A router learns of writes through other routers from the shards, so this reaches them all.
        """
        with self.call():
            latest: Timestamp = self.database.command("dbStats")["operationTime"]
        return latest

    def call(self, seconds: float | None = None, *, writes: bool = False) -> MongoOperation:
        """Limit the time of the driver calls in a block, and translate their errors.

        Args:
            seconds: The time limit, None for the database's timeout, or `math.inf` for none. Any
                call fails once a server that it needs is unresponsive.
            writes: Whether the block sends a command that takes effect. If so, it must send no
                other. Writes within a transaction do not count, but its commit does.
        """
        if writes:
            held_locks.release()
        return MongoOperation(self, self.timeout if seconds is None else seconds, writes)

    def _translated(self, error: PyMongoError | BSONError, attempts: int) -> VelocityError:
        ours = errors.translated(error, attempts, self._commands.thread.is_retryable)
        if isinstance(ours, errors.UnauthorizedError):
            return self._denied(self._commands.thread.last)
        if isinstance(ours, UnavailableError) and not attempts:
            self.check_open()
        return ours

    def _denied(self, command: str) -> PermissionDeniedError:
        if not self._url.has_credentials:
            return PermissionDeniedError(
                f"{self.location} requires authentication. Put the credentials in the URL, as in "
                "mongodb://user:password@host/database?authSource=admin"
            )
        actions = _actions_of(command)
        lacking: list[str] = []
        if len(actions) > 1:
            with suppress(PyMongoError), pymongo.timeout(self.timeout):
                status = self.client.admin.command("connectionStatus", showPrivileges=True)
                lacking = _missing_actions(actions, status, self.database.name)
        return _privilege_error(lacking or actions, self.database.name)

    def check_open(self) -> None:
        if self.closed:
            raise database_closed()

    def close(self) -> None:
        """Reject new calls. Those in progress can finish or abort, and the last one disconnects."""
        detect_fork()
        with self._lock:
            self.closed = True
        if self._driver is not None and not self._calls:
            self._driver.close()


@contextmanager
def within_limit(call: AbstractContextManager[object]) -> Iterator[None]:
    """Enter a call whose time limit is the rest of a method's `timeout` argument."""
    check()
    try:
        with call:
            yield
    except UnavailableError as error:
        if getattr(error.__cause__, "timeout", False):
            raise timeout_error() from error.__cause__
        raise


class MongoOperation:
    """The block of `Connection.call`. It is a class because generators cost much more CPU time."""

    def __init__(self, connection: Connection, seconds: float, writes: bool) -> None:
        self._connection, self._writes = connection, writes
        self._is_patient = seconds > connection.timeout
        self._limit = pymongo.timeout(seconds) if seconds < UNLIMITED else _NO_LIMIT

    def __enter__(self) -> None:
        detect_fork()
        connection = self._connection
        self._calls, self._thread = calls, thread = connection._calls, connection._commands.thread
        self._before = thread.sent, thread.refused, thread.is_patient
        self._outer = sys.exc_info()[1]
        calls.append(None)
        if connection.closed:
            self._end()
            connection.check_open()
        thread.is_patient = self._is_patient
        self._limit.__enter__()

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        try:
            self._limit.__exit__(None, None, None)
            if error is not None:
                self._fail(error)
        finally:
            self._end()

    def _fail(self, error: BaseException) -> None:
        """Raise our error in place of the driver's."""
        redact(error, errors.READABLE, self._outer)
        if not isinstance(error, (PyMongoError, BSONError)):
            return
        connection, thread, (sent, refused, _) = self._connection, self._thread, self._before
        # A router may have made attempts of its own before the one that was refused.
        attempts = thread.sent - sent - (0 if connection.is_sharded else thread.refused - refused)
        ours = connection._translated(error, attempts if self._writes else 0)
        raise ours from error

    def _end(self) -> None:
        self._thread.is_patient = self._before[2]
        self._calls.pop()
        if self._connection.closed:
            self._connection.close()


def _await_handshakes(client: Client, location: str, deadline: float) -> None:
    """Wait until one server has responded or all have failed.

    Raises UnavailableError if they rejected the certificates, which the driver would only repeat.
    """
    while time.monotonic() < deadline:
        servers = client.topology_description.server_descriptions().values()
        if not servers or any(each.is_server_type_known for each in servers):
            return
        reasons = [errors.summary(each.error) for each in servers if each.error]
        if len(reasons) == len(servers):
            if all(re.search("certificate|alert", each, re.IGNORECASE) for each in reasons):
                raise UnavailableError(
                    f"the TLS handshake with {location} failed: {reasons[0]}. Check the host name, "
                    "tlsCAFile and tlsCertificateKeyFile",
                    "not-applied",
                )
            return
        time.sleep(POLL)


def _unreachable(client: Client, location: str, error: UnavailableError) -> Exception:
    """Return the error for a deployment that did not respond, with the likely remedy."""
    servers = client.topology_description.server_descriptions().values()
    if servers and all(each.server_type == SERVER_TYPE.RSGhost for each in servers):
        return _not_initiated(location)
    remedy = ""
    if re.search("connection closed|reset by peer|SSL", str(error)):
        remedy = ". Check that tls and tlsCertificateKeyFile match what the server requires"
    return UnavailableError(f"cannot connect to {location}: {error}{remedy}", "not-applied")


def _is_sharded(client: Client, location: str, hello: Mapping[str, Any]) -> bool:
    """Return whether the server is a router. Raises ConfigError if it is unsuitable."""
    is_router = hello.get("msg") == "isdbgrid"
    if hello.get("isreplicaset"):
        raise _not_initiated(location)
    if not is_router and "setName" not in hello:
        raise ConfigError(
            f"{location} is a standalone server, which has no transactions. Restart it with "
            "--replSet rs0 and run rs.initiate() to make it a replica set, or connect to a sharded "
            "cluster"
        )
    if hello["maxWireVersion"] < WIRE_VERSION_MIN:
        raise ConfigError(f"{location} must run MongoDB 7.0 or later. Upgrade the server")
    is_direct = client.topology_description.topology_type_name == "Single"
    if is_direct and len(hello.get("hosts", ())) + len(hello.get("passives", ())) > 1:
        raise ConfigError(
            "directConnection must not be set for a replica set with several members, because a "
            "secondary could return outdated documents. Remove it from the URL"
        )
    return bool(is_router)


def _not_initiated(location: str) -> ConfigError:
    return ConfigError(f"the replica set at {location} is not initiated. Run rs.initiate() on it")


def _actions_of(command: str) -> tuple[str, ...]:
    """Return the actions that a command may require. Most commands have one of their own name."""
    is_read = command in _READS or command.startswith("$")
    return _ACTIONS.get(command, ("find",) if is_read else (command,))


def _missing_actions(actions: Iterable[str], status: Mapping[str, Any], database: str) -> list[str]:
    """Return the actions that the reply to `connectionStatus` does not list for a database."""
    granted: set[str] = set()
    for privilege in status["authInfo"]["authenticatedUserPrivileges"]:
        resource = privilege["resource"]
        if resource.get("db", "") in ("", database) and not resource.get("collection"):
            granted.update(privilege["actions"])
    return [] if "anyAction" in granted else [each for each in actions if each not in granted]


def _privilege_error(actions: Iterable[str], database: str) -> PermissionDeniedError:
    """Return the error for missing actions, which names a role for each."""
    by_remedy: dict[tuple[str, str], list[str]] = {}
    for action in actions:
        resource = f"database {database!r}" if action in _ON_DATABASE else "the cluster"
        by_remedy.setdefault((resource, _role(action, database)), []).append(action)
    lacks = " and ".join(f"{', '.join(each)} on {where}" for (where, _), each in by_remedy.items())
    roles = " and ".join(role for _, role in by_remedy)
    return PermissionDeniedError(f"the MongoDB user lacks the privilege {lacks}. Grant {roles}")


def _role(action: str, database: str) -> str:
    for roles, where in ((_DATABASE_ROLES, database), (_ADMIN_ROLES, "admin")):
        for role, actions in roles.items():
            if action in actions:
                return f"the role {role} on {where!r}"
    return "a role with that action"
