"""A server in Python threads: one accepts connections, and each connection has its own.

It terminates TLS, which the core does not implement.
"""

from __future__ import annotations

import contextlib
import logging
import socket
import threading
import time
from collections.abc import Callable, Iterable
from typing import Any, Protocol

from velocity._core.engine import FastPathHandler
from velocity.py.api.database import VelocityDB
from velocity.py.backends.embedded import engine_of
from velocity.py.config.tls import TLSConfig
from velocity.py.runtime.forks import closed_on_fork
from velocity.py.runtime.threads import BackgroundThread
from velocity.py.server.connection import ClientConnection
from velocity.py.server.deadline import serve_client
from velocity.py.server.dispatch import Execute, answer, answer_documents, execute
from velocity.py.server.session import Session
from velocity.py.server.welcome import welcome
from velocity.py.wire.addresses import host_and_port
from velocity.py.wire.errors import error_data
from velocity.py.wire.frames import (
    APPLY,
    CALL,
    ERROR,
    HELLO,
    MULTIPLEX,
    PEER,
    READ,
    WELCOME,
    Channel,
    FrameError,
)
from velocity.py.wire.handshake import HELLO_MAX, STOP_NOTICE, check_hello
from velocity.py.wire.tls_errors import without_internals
from velocity.py.wire.values import encoded

logger = logging.getLogger("velocity")

STALL_TIMEOUT = 60.0  # seconds for which a client may stall in the middle of a transfer
GRACE = 5.0  # the same during shutdown
ACCEPT_WAIT = 0.5  # seconds: on macOS, shutting the listener down does not end an accept
CONNECTIONS_MAX = 1000  # each has a thread


def join_with_grace(threads: Iterable[threading.Thread | BackgroundThread]) -> None:
    """Join threads for at most GRACE seconds. A longer call ends when the database closes."""
    end = time.monotonic() + GRACE
    for thread in threads:
        thread.join(max(0, end - time.monotonic()))


def _describe_origin(address: Any) -> str:
    """Format the remote address of an accepted connection for log output."""
    return host_and_port(address) if isinstance(address, tuple) else "a local process"


class RequestBatcher(Protocol):
    """Batches calls across connections."""

    def begin(self, payload: bytes, connection: ClientConnection, request: int) -> bool:
        """Accept a call and reply later. Return False if it cannot be batched."""

    def flush(self) -> None:
        """Submit the batch: no further call is ready."""


class ThreadServer:
    """Serves an open database on a listening socket until it is closed."""

    def __init__(
        self,
        db: VelocityDB,
        listener: socket.socket,
        tls: TLSConfig | None = None,
        stall_timeout: float = STALL_TIMEOUT,
        peers: Callable[[Channel, bytes], None] | None = None,
        batcher: RequestBatcher | None = None,
        execute: Execute = execute,
        cluster_id: Callable[[], int] = int,
    ) -> None:
        """`listener` must be listening, and is closed with the server. `peers` takes over
        connections from other cluster nodes, with their first message. `execute` runs a client's
        call. `cluster_id` returns the id of the node's cluster, or 0.
        """
        self._db, self._execute, self._cluster_id = db, execute, cluster_id
        self._handler = FastPathHandler(engine_of(db))
        self._peers, self._batcher = peers, batcher
        self._listener = listener
        listener.settimeout(ACCEPT_WAIT)
        self._tls = None if tls is None else tls.for_server()
        if tls is not None:
            db._backend.admin.monitor_certificate(tls.cert)
            db._backend.admin.monitor_certificate(tls.ca)
        self._stall_timeout = stall_timeout
        self._connections: dict[socket.socket, threading.Thread] = {}
        self._multiplexed: set[ClientConnection] = set()
        self._clients: set[ClientConnection] = set()  # excludes peers
        self._peer_threads: set[threading.Thread] = set()  # the threads of peer connections
        self._lock = threading.Lock()  # guards the connections
        self._closed = False
        self._thread = threading.Thread(target=self._accept, name="velocity-serve", daemon=True)
        self._thread.start()

    @property
    def clients(self) -> int:
        """The number of connected clients."""
        return len(self._clients)

    def close(self) -> None:
        """Finish running calls and close all connections. Peer connections close last, because the
        calls need them. Idempotent.
        """
        self._closed = True
        with self._lock:
            multiplexed = list(self._multiplexed)
        for channel in multiplexed:
            channel.send_notice(ERROR, STOP_NOTICE)
        self._end(socket.SHUT_RD)
        with self._lock:
            threads = {self._thread, *self._connections.values()} - self._peer_threads
        join_with_grace(threads)
        with self._lock:
            peer_threads, self._peer_threads = self._peer_threads, set()
        self._end(socket.SHUT_RDWR)  # a client that does not read would block its thread
        join_with_grace(peer_threads)
        self._listener.close()

    def _end(self, how: int) -> None:
        with self._lock:
            kept = {each.socket for each in self._multiplexed} if how == socket.SHUT_RD else set()
            kept |= {
                each for each, thread in self._connections.items() if thread in self._peer_threads
            }
            for each in {self._listener, *self._connections} - kept:
                with contextlib.suppress(OSError):
                    socket.socket.shutdown(each, how)  # SSLSocket.shutdown would end TLS

    def _must_close(self) -> bool:
        """Return whether this thread's connection must close."""
        return self._closed and threading.current_thread() not in self._peer_threads

    def _accept(self) -> None:
        while not self._closed:
            try:
                connection, origin = self._listener.accept()
                connection = closed_on_fork(connection)
            except OSError:
                continue
            thread = threading.Thread(
                target=self._serve,
                args=(connection, _describe_origin(origin)),
                name="velocity-connection",
                daemon=True,
            )
            with self._lock:
                if self._closed or len(self._connections) == CONNECTIONS_MAX:
                    connection.close()
                    continue
                self._connections[connection] = thread
                thread.start()

    def _serve(self, connection: socket.socket, origin: str) -> None:
        session = Session()
        try:
            connection.settimeout(self._stall_timeout)
            if connection.family != socket.AF_UNIX:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            secured = connection
            if self._tls is not None:
                secured = self._tls.wrap_socket(connection.dup(), server_side=True)
            with contextlib.closing(ClientConnection(secured, self._must_close)) as channel:
                try:
                    self._handle_connection(channel, session, origin)
                finally:
                    with self._lock:
                        self._multiplexed.discard(channel)
                    self._clients.discard(channel)
                    if self._closed and channel.handshake_done and channel.wait_for_deferred(GRACE):
                        channel.send(0, ERROR, STOP_NOTICE)
        except EOFError:
            pass  # the client has disconnected
        except OSError as error:
            if not isinstance(error, ConnectionError):
                cause = without_internals(str(error))
                logger.warning("closed the connection from %s: %s", origin, cause)
        finally:
            session.close()
            with self._lock:
                self._peer_threads.discard(self._connections.pop(connection))
            connection.close()

    def _handle_connection(self, channel: ClientConnection, session: Session, origin: str) -> None:
        request = 0
        try:
            request, kind, payload = channel.receive(HELLO_MAX)
            if kind == PEER and self._peers is not None:
                with self._lock:
                    if self._closed:
                        return
                    self._peer_threads.add(threading.current_thread())
                self._peers(channel, payload)
                return
            if kind != HELLO:
                raise FrameError(f"protocol error: the first frame must be HELLO, got kind {kind}")
            channel.timeout = serve_client((check_hello(payload) or {}).get("timeout"))
            gathers = self._batcher is not None and channel.plain
            about = welcome(
                self._db, gathers=gathers, gathers_reads=gathers, cluster=self._cluster_id()
            )
            channel.send(request, WELCOME, about)
            channel.handshake_done = True
            self._clients.add(channel)
            while True:
                request, kind, payload = channel.receive()
                if kind in (READ, APPLY) and self._peers is None:
                    channel.send(request, *answer_documents(self._handler, kind, payload))
                elif kind == CALL:
                    self._handle_call(channel, request, payload, session)
                else:
                    raise FrameError(
                        f"protocol error: the server does not accept frames of kind {kind}"
                    )
        except FrameError as error:
            logger.warning("rejected the connection from %s: %s", origin, error)
            channel.send(request, ERROR, encoded(error_data(error)))

    def _handle_call(
        self, channel: ClientConnection, request: int, payload: bytes, session: Session
    ) -> None:
        batcher = self._batcher
        if request == MULTIPLEX and channel.plain and not channel.multiplexed:
            channel.multiplexed = True
            with self._lock:
                self._multiplexed.add(channel)
        closed = self._closed
        if batcher is not None:
            batched = not closed and batcher.begin(payload, channel, request)
            if not (batched and channel.has_next()):
                channel.send_buffered()
                batcher.flush()
            if batched:
                return
        reply = (
            (ERROR, STOP_NOTICE) if closed else answer(self._db, payload, session, self._execute)
        )
        channel.send(request, *reply)
