"""Connections of one client: each call has one for itself, and leaves it for the next.

When an address fails the next one is tried, as long as the timeout allows. A request that may have
taken effect is sent again only when it reads.
"""

from __future__ import annotations

import contextlib
import os
import select
import socket
import threading
import time
import weakref
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from velocity._core.engine import Mailbox
from velocity._core.errors import DatabaseClosedError, UnavailableError, VelocityError
from velocity.py.tls import TLSConfig
from velocity.py.wire.addresses import Address, reachable
from velocity.py.wire.frames import HELLO, MAILBOX, Channel, FrameError, Message
from velocity.py.wire.greeting import hello, read_welcome

SILENCE, SILENCE_MOST = 1.0, 3600.0  # seconds without an answer until the server is looked for
SILENCE_SHORT = 0.1  # the same for a timeout below SILENCE
PAUSE = 0.05  # seconds between two rounds over addresses where nobody answers
# A connection whose other end has vanished ends after half a minute. Seconds, seconds, times:
KEEPALIVE = {"TCP_KEEPIDLE": 15, "TCP_KEEPINTVL": 5, "TCP_KEEPCNT": 3}
BROKEN = (OSError, EOFError, FrameError)


class Connection(Channel):
    """A connection to a server that has said WELCOME. about: what it says of itself. still_there:
    raises when there is no server any more."""

    def __init__(
        self, connected: socket.socket, text: str, still_there: Callable[[], object]
    ) -> None:
        super().__init__(connected)
        self.text = text  # the address
        self.waits = False  # an answer is still to come, but for one in the mailbox
        self.open = True
        self.silence = SILENCE
        self.about: dict[str, Any] = {}
        self.instance, self.calls_only = b"", False  # of what it says, what each call asks for
        self.gathers = False  # it answers many writes over one connection as they are done
        self.asked = 0  # requests so far; those in the mailbox are added when it closes
        self.mailbox: Mailbox | None = None  # quicker than the socket
        self.spin: object = None  # the core notes here whether staying awake for answers pays
        self.quick = False  # no TLS, and whether it has a mailbox is known
        # Whether the last request had no effect, once the server has ended. None: nobody knows.
        self.had_no_effect: Callable[[], bool] | None = None
        self.look = still_there
        self._readable = select.poll()
        self._readable.register(connected, select.POLLIN)

    def _receive_some(self, size: int) -> bytes:
        """Wait for as long as there is a server: work may take longer than the timeout."""
        while True:
            try:
                return super()._receive_some(size)
            except TimeoutError:
                if not self.about:
                    raise
            try:
                self.still_there()
            except UnavailableError:
                if not self.has_ended():  # else the answer may have come meanwhile
                    raise

    def write(self, frames: bytes | memoryview) -> None:
        """Likewise. When it raises, not all has gone."""
        rest = memoryview(frames)
        while rest:
            try:
                rest = rest[self.socket.send(rest) :]
            except TimeoutError:
                if not self.about:
                    raise
                self.look()

    def still_there(self) -> None:
        """Called when a request has no answer for long. Raises UnavailableError when there is no
        server any more, or it stands still: it may yet do what it was asked."""
        try:
            self.look()
        except UnavailableError as error:
            raise unknown_outcome(_reason(error)) from None

    def find_mailbox(self) -> Mailbox | None:
        """Memory that the server shares, if it is on this machine and has some to give. Raises what
        a broken connection does."""
        if self.quick:
            return self.mailbox
        self.quick = True
        if not self.about.get("mailboxes") or self.socket.family != socket.AF_UNIX:
            return None
        self.waits = True  # also when a signal ends this
        self.send(1, MAILBOX, b"")
        come, descriptors, _, _ = socket.recv_fds(self.socket, 64, 1, socket.MSG_CMSG_CLOEXEC)
        self.put_back(come)
        try:
            if self.receive().kind != MAILBOX:
                raise FrameError("the server stops")
            self.waits = False
            for each in descriptors:
                self.mailbox = Mailbox(each, self.socket.fileno(), min(self.silence, SILENCE))
        finally:
            for each in descriptors:
                os.close(each)
        return self.mailbox

    def close(self) -> None:
        if self.mailbox is not None:
            self.asked += self.mailbox.count
        self.open, self.mailbox = False, None
        super().close()

    def has_ended(self) -> bool:
        """Whether the server has closed it, or has something to say without being asked."""
        return bool(self._readable.poll(0))


class Line:
    """A place for a connection that one user keeps. Close it."""

    def __init__(self) -> None:
        self._connection: Connection | None = None
        self._owner = os.getpid()
        self._closed = False

    def take(self) -> Connection | None:
        """What is kept here, if there is any."""
        if self._closed:
            raise DatabaseClosedError("it is closed")
        connection, self._connection = self._connection, None
        return connection if self._owner == os.getpid() else None  # a fork has its own

    def keep(self, connection: Connection) -> None:
        self._connection, self._owner = connection, os.getpid()
        if self._closed:
            connection.close()

    def close(self) -> None:
        """End the connection, after the request that is under way. Idempotent."""
        self._closed = True
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close()


class Pool:
    """Connections to whichever of the addresses answers."""

    directory: str | None = None  # the absolute path of a data directory that this process shares

    def __init__(
        self, addresses: Sequence[Address], timeout: float, tls: TLSConfig | None = None
    ) -> None:
        self.addresses = list(addresses)
        self._tls = None if tls is None else tls.for_client()
        self.timeout = timeout
        self.closed = False
        self._forget()
        _pools.add(self)

    def _forget(self) -> None:
        """Begin without connections, as a fork does: those inherited belong to its parent."""
        self._name = os.urandom(16)
        self._idle: list[Connection] = []
        self._lock = threading.Lock()  # of closing and keeping a connection

    def close(self) -> None:
        """End all connections. Idempotent."""
        with self._lock:
            self.closed = True
            idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()

    def exchange(
        self, kind: int, payload: bytes, reads: bool, line: Line | None = None
    ) -> Message:
        """The answer to a request. reads: it may be sent twice. line: has the connection for it."""
        end = time.monotonic() + self.timeout
        others = len(self.addresses) - 1 if reads else 0
        while True:
            connection = (line and line.take()) or self.take(end)
            try:
                reply = ask(connection, kind, payload, reads)
            except UnavailableError:  # this server stands still: another may answer
                if not others:
                    raise
                others, end = others - 1, time.monotonic() + self.timeout
                continue
            if reply is not None:
                (line or self).keep(connection)
                return reply
            if time.monotonic() > end:
                raise unanswered(connection)

    def take(self, end: float | None = None, look: bool = True) -> Connection:
        """A connection for one call. end: until when a server is waited for. look: it has not ended
        while it rested."""
        connection = self.take_idle(look)
        if connection is None:
            return self._connect(time.monotonic() + self.timeout if end is None else end)
        return connection

    def take_idle(self, look: bool = True) -> Connection | None:
        """The same, if there is one that nobody uses."""
        while not self.closed:
            try:
                connection = self._idle.pop()
            except IndexError:
                return None
            if not (look and connection.has_ended()):
                return connection
            connection.close()
        raise DatabaseClosedError("the database is closed: open it again")

    def keep(self, connection: Connection) -> None:
        """Leave a connection for the next call."""
        self._idle.append(connection)
        if self.closed:  # perhaps just before
            connection.close()

    def _connect(self, end: float, only: Address | None = None) -> Connection:
        """A new connection to the first address that answers. Those that fail come last then."""
        while True:
            wrong = []
            for address in [only] if only else list(self.addresses):
                try:
                    return self._open(address, max(end - time.monotonic(), 0.01))
                except BROKEN as error:
                    wrong.append(f"{address.text}: {_reason(error)}")
                    self.addresses = [each for each in self.addresses if each is not address]
                    self.addresses.append(address)
            if time.monotonic() + PAUSE >= end:
                break
            time.sleep(PAUSE)
        raise UnavailableError(
            f"no server answers ({'; '.join(wrong)}): start `velocity serve` there, or correct the "
            "address",
            "not-applied",
        )

    def _open(self, address: Address, timeout: float) -> Connection:
        connected = connected_to(address, timeout)
        try:
            if self._tls is not None:
                connected = self._tls.wrap_socket(connected, server_hostname=address.host)
        except BaseException:
            connected.close()
            raise
        connection = Connection(connected, address.text, partial(self._look, address))
        try:
            connection.send(0, HELLO, hello(self._name))
            _, kind, payload = connection.receive()
            connection.about = about = read_welcome(kind, payload)
            connection.instance, connection.calls_only = about["instance"], about["calls_only"]
            connection.gathers = about.get("gathers", False)
            connection.silence = _silence(self.timeout)
            connected.settimeout(connection.silence)
        except BaseException:
            connection.close()
            raise
        return connection

    def _look(self, address: Address) -> None:
        """Raise UnavailableError when no server is there any more. Others are no matter."""
        try:
            self._connect(time.monotonic() + self.timeout, address).close()
        except UnavailableError:
            for connection in [each for each in self._idle if each.text == address.text]:
                with contextlib.suppress(ValueError):  # another thread has taken it
                    self._idle.remove(connection)
                    connection.close()
            raise


def _silence(timeout: float) -> float:
    """Seconds until a server is looked for, which takes the timeout when it stands still. With a
    timeout of 0 that look is too short for a busy one, so it comes late."""
    return SILENCE_SHORT if 0 < timeout < SILENCE else min(max(timeout, SILENCE), SILENCE_MOST)


def ask(
    connection: Connection, kind: int, payload: bytes, reads: bool, sent: bool = False
) -> Message | None:
    """The answer to a request. None: the connection has ended, and the request may be sent again.
    sent: it has been. Raises UnavailableError when it may have taken effect."""
    try:
        if not sent:
            connection.asked += 1
            connection.send(1, kind, payload)
            sent = True
        reply = connection.receive()
        if reply.request == 1:
            return reply
        connection.close()  # the server stops, and has not looked at it
        return None
    except BaseException as error:  # also KeyboardInterrupt: its answer may still come
        connection.close()
        if not isinstance(error, (*BROKEN, UnavailableError)):
            raise
        if not sent or (reads and not isinstance(error, UnavailableError)):
            return None
        ended = isinstance(error, BROKEN)  # else it stands still, and was waited for already
        if ended and connection.had_no_effect is not None and connection.had_no_effect():
            return None
        if isinstance(error, UnavailableError):
            raise
        raise unknown_outcome(_reason(error)) from None


def connected_to(address: Address, timeout: float) -> socket.socket:
    """A socket that is connected there."""
    if address.path is None:
        connected = socket.create_connection((address.host, address.port), timeout)
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        connected.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in KEEPALIVE.items():  # not every system has them
            if hasattr(socket, name):
                connected.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
        return connected
    connected = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        connected.settimeout(timeout)
        with reachable(address.path) as path:
            connected.connect(path)
    except BaseException:
        connected.close()
        raise
    return connected


def unknown_outcome(reason: str) -> UnavailableError:
    return UnavailableError(
        f"the connection ended before the answer came ({reason}): whether the call took effect is "
        "unknown; read before you repeat it",
        "unknown",
    )


def unanswered(connection: Connection) -> UnavailableError:
    """For who has tried again and again."""
    return UnavailableError(
        f"{connection.text}: connections end before an answer comes: look at what the server logs",
        "not-applied",
    )


_pools: weakref.WeakSet[Pool] = weakref.WeakSet()


def _after_fork() -> None:
    for pool in list(_pools):
        for connection in pool._idle:
            connection.close()
        pool._forget()


os.register_at_fork(after_in_child=_after_fork)


def _reason(error: BaseException) -> str:
    if isinstance(error, FileNotFoundError):
        return "there is no such socket"
    if isinstance(error, ConnectionRefusedError):
        return "nobody listens there"
    if isinstance(error, VelocityError):
        return str(error)
    return getattr(error, "strerror", None) or str(error) or type(error).__name__
