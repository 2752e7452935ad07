"""A client's connection pool. Each call has exclusive use of a connection and then returns it.

If an address fails, the next one is tried until the timeout.
"""

from __future__ import annotations

import contextlib
import math
import os
import threading
import time
import weakref
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from velocity._core.engine import detect_fork
from velocity._core.errors import DatabaseClosedError, UnavailableError, database_closed
from velocity._core.limits import check as check_limits
from velocity._core.limits import is_cancelled, is_limited, on_cancel, remaining
from velocity.py.client.attempts import Attempt, Failures, attempt_all
from velocity.py.client.connection import (
    BROKEN,
    SILENCE,
    SILENCE_MAX,
    Connection,
    RequestFailed,
    connected_to,
)
from velocity.py.client.identity import ClusterCheck, ForeignServerError
from velocity.py.client.recovery import Recovery
from velocity.py.client.retry import Failure
from velocity.py.client.server_info import server_info_of
from velocity.py.client.socket_errors import reraise_unless_broken, timed
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.runtime.threads import native_lock, released_on_fork
from velocity.py.wire.addresses import Address
from velocity.py.wire.errors import error_of
from velocity.py.wire.frames import ERROR, HELLO, Message
from velocity.py.wire.handshake import hello, read_welcome
from velocity.py.wire.values import decoded

if TYPE_CHECKING:
    from velocity.py.tls.endpoint import TLSEndpoint  # imports ssl

SILENCE_SHORT = 0.1  # used instead of SILENCE if the timeout is below it
RENEWAL_PATIENCE = 1.5  # seconds; a lease must outlast two such waits for a silent node
PAUSE = 0.05  # seconds between rounds of connection attempts
ATTEMPT_MIN = 0.01  # seconds that a connection attempt gets even after the deadline
_NOT_LISTENING = ConnectionRefusedError, FileNotFoundError


class DedicatedConnection:
    """Holds a connection outside the pool for one user, such as a watch. It must be closed."""

    def __init__(self) -> None:
        self._connection: Connection | None = None
        self._closed = False
        reset_on_fork(self, DedicatedConnection._drop_inherited)

    def _drop_inherited(self) -> None:
        self._connection = None

    def take(self) -> Connection | None:
        """Take the connection out for a request, or return None if there is none."""
        detect_fork()
        if self._closed:
            raise DatabaseClosedError("the change stream, backup or cursor is closed")
        connection, self._connection = self._connection, None
        return connection

    def keep(self, connection: Connection) -> None:
        self._connection = connection
        if self._closed:
            connection.close()

    @property
    def address(self) -> str | None:
        """That of the connection, or None if there is no idle one."""
        connection = self._connection
        return None if connection is None else connection.text

    def has_ended(self) -> bool:
        """Whether the connection, which must be idle, has been closed by either side."""
        connection = self._connection
        return connection is None or connection.has_ended()

    def close(self) -> None:
        """Close the connection, after any request in flight. Idempotent."""
        self._closed = True
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close()


class Pool:
    """Connections to whichever of the addresses responds."""

    directory: str | None = None  # the absolute path of a data directory that this process shares
    waits_for_start = True  # whether an address at which nothing listens is tried again
    _patience = math.inf  # seconds of silence after which the next address is tried

    def __init__(
        self,
        addresses: Sequence[Address],
        timeout: float,
        tls: TLSEndpoint | None = None,
        token: str | None = None,
    ) -> None:
        detect_fork()
        self.addresses = list(addresses)
        self._tls = tls
        self._token = token
        self._cluster = ClusterCheck()
        self.timeout = timeout
        self.left: set[str] = set()  # the addresses whose connections are not reused
        self.last_failover = "", float("-inf")  # the address that it chose, and when
        self.failover_lock = released_on_fork(threading.Lock())  # held to look for a node
        self.closed = False
        self._has_nodes = False  # whether the servers are the nodes of a cluster
        self.name = os.urandom(16)  # identifies this client to its servers
        self._dedicated: weakref.WeakSet[DedicatedConnection] = weakref.WeakSet()
        self._idle: list[Connection] = []
        self._lock = native_lock()  # held while closing
        reset_on_fork(self, Pool._drop_inherited)

    def _drop_inherited(self) -> None:
        self.name = os.urandom(16)
        while self._idle:
            self._idle.pop().close()

    def separate(self) -> Pool:
        """Return a pool for renewals, which soon leaves a silent node. The caller closes it."""
        pool = Pool(self.addresses, self.timeout, self._tls, self._token)
        pool._cluster = self._cluster
        if self._has_nodes and len(self.addresses) > 1:
            pool._patience = RENEWAL_PATIENCE
        return pool

    def close(self) -> None:
        """Close all connections. Idempotent."""
        with self._lock:
            self.closed = True
            idle, self._idle = self._idle, []
            dedicated = list(self._dedicated)
        for connection in idle:
            connection.close()
        for each in dedicated:
            each.close()

    def close_with(self, dedicated: DedicatedConnection) -> None:
        """Make `close` also close a connection outside the pool."""
        with self._lock:
            self._dedicated.add(dedicated)

    def exchange(
        self,
        kind: int,
        payload: bytes | Callable[[], bytes],
        reads: bool,
        dedicated: DedicatedConnection | None = None,
        pinned: bool = False,
        recovery: Recovery | None = None,
    ) -> Message:
        """Send a request and return its reply. With `reads`, it may be sent twice. `dedicated`
        supplies and keeps the connection instead of the pool. A `pinned` request concerns the node
        that receives it, so its failure causes no failover. If `payload` is a function, it is
        called for each attempt. `recovery` continues a call.
        """
        start = None if dedicated else time.monotonic()  # a watch outlives any timeout
        send = _request_cancellable if is_limited() else Connection.request
        while True:
            check_limits()
            end = None if recovery is None else recovery.resend_end
            connection = (dedicated and dedicated.take()) or self.take(end)
            try:
                request = payload() if callable(payload) else payload
            except BaseException:
                (dedicated or self).keep(connection)
                raise
            try:
                reply = send(connection, kind, request)
                if reply.kind == ERROR and not pinned:
                    self.check_outage(connection, reply)
            except RequestFailed as failed:
                connection.close()
                recovery = (recovery or Recovery(self, reads, start)).recover(failed)
            else:
                (dedicated or self).keep(connection)
                return reply

    def check_outage(self, connection: Connection, reply: Message) -> Message:
        """Return a reply, unless one of several nodes reports that it is partitioned, removed,
        diverged or failed. In that case leave the node, and raise RequestFailed.
        """
        if reply.kind != ERROR or not connection.server_info.is_node or len(self.addresses) == 1:
            return reply
        error = error_of(decoded(reply.payload))
        if not isinstance(error, (UnavailableError, DatabaseClosedError)):
            return reply
        if error.code == "snapshot_limit":  # leaving the node would end the open snapshots
            return reply
        self.leave(connection.text)
        if isinstance(error, UnavailableError) and error.outcome == "not-applied":
            raise RequestFailed(connection, Failure.OUTAGE_NOT_APPLIED, error)
        raise RequestFailed(connection, Failure.OUTAGE_UNKNOWN, error)

    def deadline(self, recovery: Recovery | None) -> float:
        """Return the time until which a call may wait for a connection."""
        return (recovery and recovery.resend_end) or time.monotonic() + self.timeout

    def take_multiplexed(self, end: float) -> Connection | None:
        """Like `take`, and announce multiplexing. Return None if the server does not support it."""
        connection = self.take(end)
        if not connection.server_info.multiplexes:
            self.keep(connection)
            return None
        connection.announce_multiplexing()
        return connection

    def take(self, end: float | None = None, check: bool = True) -> Connection:
        """Return a connection for one call, waiting for a server until the deadline `end`. With
        `check`, skip connections that were closed while idle.
        """
        connection = self.take_idle(check)
        if connection is None:
            connection = self._connect(time.monotonic() + self.timeout if end is None else end)
            self.left.discard(connection.text)
        return connection

    @property
    def idle_count(self) -> int:
        return len(self._idle)

    def take_idle(self, check: bool = True) -> Connection | None:
        """Like `take`, but return None if no connection is idle."""
        detect_fork()
        while not self.closed:
            try:
                connection = self._idle.pop()
            except IndexError:
                return None
            if not (check and connection.has_ended()):
                return connection
            connection.close()
        raise database_closed()

    def keep(self, connection: Connection) -> None:
        """Return a connection to the pool."""
        if connection.text in self.left:
            connection.close()
            return
        self._idle.append(connection)
        if self.closed:  # checked afterwards, in case of a concurrent close
            connection.close()

    def leave(self, text: str) -> None:
        """Stop using an address, until all others have failed too."""
        self.left.add(text)
        self._try_last(text)
        for connection in [each for each in self._idle if each.text == text]:
            with contextlib.suppress(ValueError):  # another thread has taken it
                self._idle.remove(connection)
                connection.close()

    def use(self, connection: Connection) -> None:
        """Fail over to the address of this connection, and keep the connection."""
        self._try_first(connection.text)
        self.left.discard(connection.text)
        self.last_failover = connection.text, time.monotonic()
        self.keep(connection)

    def _try_first(self, text: str) -> None:
        self.addresses = sorted(self.addresses, key=lambda each: each.text != text)

    def _try_last(self, text: str) -> None:
        self.addresses = sorted(self.addresses, key=lambda each: each.text == text)

    def _connect(self, end: float, only: Address | None = None) -> Connection:
        """Connect to the first address that responds. Failed addresses move to the end."""
        failures, is_new = Failures(self._tls is not None), self._cluster.known is None
        if self._has_nodes and (seconds := remaining()) is not None:
            end = min(end, time.monotonic() + seconds + SILENCE)  # a busy node must pass a probe
        while True:
            addresses = [only] if only else self.addresses
            attempt = self._attempt_all if is_new and len(addresses) > 1 else self._attempt_each
            for address, result in attempt(addresses, end):
                if isinstance(result, Connection):
                    return result
                failures.add(address, result)
                self._try_last(address.text)
            # An established client outlasts one misconfigured node while the others restart.
            hopeless = len(failures.misconfigured) >= (1 if is_new else len(set(addresses)))
            if not self.waits_for_start and isinstance(result, _NOT_LISTENING):
                hopeless = True
            if hopeless or time.monotonic() + PAUSE >= end:
                raise failures.error()
            time.sleep(PAUSE)
            if self.closed and only is None:  # after a probe, a write must report its outcome
                raise database_closed()

    def _attempt_each(self, addresses: Sequence[Address], end: float) -> Iterator[Attempt]:
        """Try the addresses in turn. They share the time, since one may never respond."""
        for index, address in enumerate(addresses):
            timeout = max((end - time.monotonic()) / (len(addresses) - index), ATTEMPT_MIN)
            if index < len(addresses) - 1:
                timeout = min(timeout, self._patience)
            result: Connection | Exception
            try:
                result = self.open_checked(address, timeout)
            except (*BROKEN, ForeignServerError) as error:
                reraise_unless_broken(error)
                result = error
            yield address, result

    def _attempt_all(self, addresses: Sequence[Address], end: float) -> Iterator[Attempt]:
        """Try all addresses at once, and check that those that respond belong to one cluster."""
        timeout = max(end - time.monotonic(), ATTEMPT_MIN)
        attempts = attempt_all(addresses, partial(self._open, timeout=timeout))
        connections = [result for _, result in attempts if isinstance(result, Connection)]
        self._cluster.admit_all(connections)
        for connection in connections[1:]:
            connection.close()
        for address, result in attempts:
            if isinstance(result, Connection):
                self._try_first(address.text)
            elif not isinstance(result, BROKEN):  # the server has rejected the client
                raise result
            yield address, result

    def open_checked(self, address: Address, timeout: float) -> Connection:
        """Connect to a server of this client's cluster.

        Raises one of BROKEN, ForeignServerError, or the error with which the server rejects it.
        """
        connection = self._open(address, timeout)
        self._cluster.admit(connection)
        return connection

    def _open(self, address: Address, timeout: float) -> Connection:
        timeout = min(timeout, SILENCE_MAX)
        connected = timed(timeout, connected_to, address, timeout)
        if self._tls is not None:
            wrap = partial(self._tls.wrap_socket, server_hostname=address.host)
            connected = timed(timeout, wrap, connected)
        connection = Connection(connected, address.text, partial(self._probe, address))
        try:
            greeting = hello(self.name, self.timeout, self._token, len(self.addresses) > 1)
            with suppress(ConnectionError):  # the server may have sent its reason before closing
                connection.send(0, HELLO, greeting)
            _, kind, payload = connection.receive()
            server_info = server_info_of(read_welcome(kind, payload), address.text)
            self._has_nodes = server_info.is_node
            connection.establish(server_info, silence_for(min(self.timeout, self._patience)))
        except BaseException:
            connection.close()
            raise
        return connection

    def _probe(self, address: Address) -> None:
        """Raise UnavailableError if the server at this address no longer responds."""
        try:
            self._connect(time.monotonic() + min(self.timeout, self._patience), address).close()
        except UnavailableError:
            self.leave(address.text)
            raise


def _request_cancellable(connection: Connection, kind: int, payload: bytes) -> Message:
    """Like Connection.request. Cancelling the call disconnects, which stops it on the server."""
    seconds = remaining() if connection.server_info.is_node else None
    if seconds is not None:  # a node replies by then, so probe it if it has not
        connection.socket.settimeout(min(connection.silence, seconds + SILENCE_SHORT))
    with on_cancel(connection.shut_down):
        reply = connection.request(kind, payload)
    if seconds is not None:
        connection.socket.settimeout(connection.silence)
    if is_cancelled():  # `shut_down` may still run, so no other call may get the connection
        connection.close()
        check_limits()
    return reply


def silence_for(timeout: float) -> float:
    """Return the seconds without a reply before the server is probed.

    Probing an unresponsive server takes the full timeout. With a timeout of 0, a busy server would
    fail the probe, so it is not sent early.
    """
    return SILENCE_SHORT if 0 < timeout < SILENCE else min(max(timeout, SILENCE), SILENCE_MAX)
