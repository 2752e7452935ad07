"""A client's connection pool. Each call has exclusive use of a connection and then returns it.

If an address fails, the next one is tried until the timeout.
"""

from __future__ import annotations

import contextlib
import os
import time
from collections.abc import Sequence
from functools import partial

from velocity._core.engine import detect_fork
from velocity._core.errors import DatabaseClosedError, UnavailableError
from velocity._core.interrupts import reraise_interrupt
from velocity.py.client.connection import (
    BROKEN,
    SILENCE,
    Connection,
    connected_to,
    reason,
    unanswered,
)
from velocity.py.config.tls import TLSConfig
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.runtime.threads import native_lock
from velocity.py.wire.addresses import Address
from velocity.py.wire.frames import HELLO, Message
from velocity.py.wire.handshake import SHUTTING_DOWN, hello, read_welcome
from velocity.py.wire.tls_errors import tls_mistake

SILENCE_MAX = 3600.0  # maximum seconds without a reply before the server is probed
SILENCE_SHORT = 0.1  # used instead if the timeout is below SILENCE
PAUSE = 0.05  # seconds between rounds of connection attempts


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
            raise DatabaseClosedError("the change stream or backup is closed")
        connection, self._connection = self._connection, None
        return connection

    def keep(self, connection: Connection) -> None:
        self._connection = connection
        if self._closed:
            connection.close()

    def close(self) -> None:
        """Close the connection, after any request in flight. Idempotent."""
        self._closed = True
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close()


class Pool:
    """Connections to whichever of the addresses responds."""

    directory: str | None = None  # the absolute path of a data directory that this process shares

    def __init__(
        self, addresses: Sequence[Address], timeout: float, tls: TLSConfig | None = None
    ) -> None:
        detect_fork()
        self.addresses = list(addresses)
        self._tls = None if tls is None else tls.for_client()
        self.timeout = timeout
        self.closed = False
        self._name = os.urandom(16)
        self._idle: list[Connection] = []
        self._lock = native_lock()  # held while closing
        reset_on_fork(self, Pool._drop_inherited)

    def _drop_inherited(self) -> None:
        self._name = os.urandom(16)
        while self._idle:
            self._idle.pop().close()

    def close(self) -> None:
        """Close all connections. Idempotent."""
        with self._lock:
            self.closed = True
            idle, self._idle = self._idle, []
        for connection in idle:
            connection.close()

    def exchange(
        self, kind: int, payload: bytes, reads: bool, dedicated: DedicatedConnection | None = None
    ) -> Message:
        """Send a request and return its reply. With `reads`, it may be sent twice. `dedicated`
        supplies and keeps the connection instead of the pool.
        """
        end = None  # deadline for resending; the first attempt may take any time
        others = len(self.addresses) - 1 if reads else 0
        while True:
            connection = (dedicated and dedicated.take()) or self.take(end)
            try:
                reply = connection.ask(kind, payload, reads)
            except UnavailableError:  # this server is unresponsive: try another
                if not others:
                    raise
                others, end = others - 1, None
                continue
            if reply is not None:
                (dedicated or self).keep(connection)
                return reply
            end = self.resend_until(end, connection)

    def resend_until(self, end: float | None, lost: Connection) -> float:
        """Return the deadline for resending a call, counted from its first lost connection. Raises
        UnavailableError if it has passed.
        """
        if end is None:
            return time.monotonic() + self.timeout
        if time.monotonic() > end:
            raise unanswered(lost)
        return end

    def take(self, end: float | None = None, check: bool = True) -> Connection:
        """Return a connection for one call, waiting for a server until the deadline `end`. With
        `check`, skip connections that were closed while idle.
        """
        connection = self.take_idle(check)
        if connection is None:
            return self._connect(time.monotonic() + self.timeout if end is None else end)
        return connection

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
        raise DatabaseClosedError("the database is closed")

    def keep(self, connection: Connection) -> None:
        """Return a connection to the pool."""
        self._idle.append(connection)
        if self.closed:  # checked afterwards, in case of a concurrent close
            connection.close()

    def _connect(self, end: float, only: Address | None = None) -> Connection:
        """Connect to the first address that responds. Failed addresses move to the end."""
        failures: dict[str, tuple[str, str]] = {}  # the cause and the remedy, by address
        while True:
            for address in [only] if only else list(self.addresses):
                try:
                    return self._open(address, max(end - time.monotonic(), 0.01))
                except BROKEN as error:
                    reraise_interrupt(error)
                    # An earlier cause is more precise than a later reset, which can overtake a TLS
                    # alert, or than the timeout of the last attempt, which has little time.
                    if mistake := tls_mistake(error):
                        failures[address.text] = mistake
                    elif address.text not in failures or not (
                        isinstance(error, TimeoutError) or _is_dropped(error)
                    ):
                        failures[address.text] = self._diagnose(address, error)
                    self.addresses = [each for each in self.addresses if each is not address]
                    self.addresses.append(address)
            if time.monotonic() + PAUSE >= end:
                break
            time.sleep(PAUSE)
        causes = "; ".join(f"{text}: {cause}" for text, (cause, _) in failures.items())
        remedies = ". ".join(dict.fromkeys(remedy for _, remedy in failures.values()))
        raise UnavailableError(f"cannot connect to a server ({causes}). {remedies}", "not-applied")

    def _diagnose(self, address: Address, error: BaseException) -> tuple[str, str]:
        """Return the cause and the remedy of a failure that `tls_mistake` does not recognize."""
        if not _is_dropped(error) or address.path is not None:
            return reason(error), "Check the address, or start a server with `velocity serve`"
        if self._tls is None:
            remedy = "The server may require TLS. If so, pass tls=TLSConfig(...)"
        else:
            remedy = "Check that the server uses TLS and trusts the CA of the client's certificate"
        return "the server closed the connection during the handshake", remedy

    def _open(self, address: Address, timeout: float) -> Connection:
        connected = connected_to(address, timeout)
        try:
            if self._tls is not None:
                connected = self._tls.wrap_socket(connected, server_hostname=address.host)
        except BaseException:
            connected.close()
            raise
        connection = Connection(connected, address.text, partial(self._probe, address))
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

    def _probe(self, address: Address) -> None:
        """Raise UnavailableError if the server at this address no longer responds."""
        try:
            self._connect(time.monotonic() + self.timeout, address).close()
        except UnavailableError:
            for connection in [each for each in self._idle if each.text == address.text]:
                with contextlib.suppress(ValueError):  # another thread has taken it
                    self._idle.remove(connection)
                    connection.close()
            raise


def _is_dropped(error: BaseException) -> bool:
    """Return whether the server closed the connection without giving a reason."""
    if isinstance(error, (ConnectionResetError, BrokenPipeError, EOFError)):
        return str(error) != SHUTTING_DOWN
    return type(error).__name__ in ("SSLEOFError", "SSLZeroReturnError")  # without importing ssl


def _silence(timeout: float) -> float:
    """Return the seconds without a reply before the server is probed.

    Probing an unresponsive server takes the full timeout. With a timeout of 0, a busy server would
    fail the probe, so it is not sent early.
    """
    return SILENCE_SHORT if 0 < timeout < SILENCE else min(max(timeout, SILENCE), SILENCE_MAX)
