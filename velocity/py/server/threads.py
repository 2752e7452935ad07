"""A server in Python threads: one accepts connections, and each connection has its own.

It terminates TLS, which the core does not implement.
"""

from __future__ import annotations

import contextlib
import os
import socket
import threading
import time
from collections.abc import Callable, Iterable
from typing import Protocol

from velocity._core.engine import FastPathHandler
from velocity._core.errors import PermissionDeniedError
from velocity.py.api.database import VelocityDB
from velocity.py.config.access import may_be_node
from velocity.py.config.tls import TLSConfig, endpoint_of
from velocity.py.embedded.backend import engine_of
from velocity.py.rpc.deadline import serve_client
from velocity.py.rpc.dispatch import Execute, execute
from velocity.py.rpc.session import Session
from velocity.py.runtime.threads import BackgroundThread
from velocity.py.server.acceptor import Acceptor, clients_max, shut_down
from velocity.py.server.connection import ClientConnection
from velocity.py.server.guard import Guard
from velocity.py.server.limits import RunningQueries
from velocity.py.server.permissions import authenticate
from velocity.py.server.rejections import RejectionLog
from velocity.py.server.welcome import welcome
from velocity.py.tls.errors import without_internals
from velocity.py.wire.errors import error_data
from velocity.py.wire.frames import (
    APPLY,
    BUFFER_SIZE,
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
from velocity.py.wire.values import encoded

STALL_TIMEOUT = 60.0  # seconds for which a client may stall in the middle of a transfer
GRACE = 5.0  # the same during shutdown


def join_with_grace(threads: Iterable[threading.Thread | BackgroundThread]) -> None:
    """Join threads for at most GRACE seconds. A longer call ends when the database closes."""
    end = time.monotonic() + GRACE
    for thread in threads:
        thread.join(max(0, end - time.monotonic()))


class _TooManyClients(ConnectionError):
    """Sent as a ConnectionError, after which clients of every release try their next address."""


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
        self._tls = None if tls is None else endpoint_of(tls, server=True)
        if tls is not None:
            db._backend.admin.monitor_certificate(tls.cert)
            db._backend.admin.monitor_certificate(tls.ca)
        self._pid = os.getpid()
        self._connections: dict[socket.socket, threading.Thread] = {}
        self._multiplexed: dict[ClientConnection, threading.Thread] = {}
        self._clients: dict[ClientConnection, RunningQueries] = {}  # excludes peers
        self._peer_threads: set[threading.Thread] = set()  # the threads of peer connections
        self._lock = threading.Lock()  # guards the connections
        self._closed = False
        self._rejections = RejectionLog()
        self._acceptor = Acceptor(listener, self._start, self._rejections, stall_timeout)
        self._acceptor.thread.start()

    @property
    def clients(self) -> int:
        """The number of connected clients."""
        return len(self._clients)

    def close(self) -> None:
        """Finish or stop running calls, and close all connections. Peers are last, because the
        calls need them. Idempotent, and without effect in a forked child.
        """
        if self._pid != os.getpid():
            return
        self._closed = True
        self._acceptor.stop()
        with self._lock:
            multiplexed, queries = list(self._multiplexed), list(self._clients.values())
        for channel in multiplexed:
            channel.send_notice(ERROR, STOP_NOTICE)
        RunningQueries.stop_all(queries)
        self._end(socket.SHUT_RD)
        with self._lock:
            threads = {self._acceptor.thread, *self._connections.values()} - self._peer_threads
        join_with_grace(threads)
        with self._lock:
            peer_threads, self._peer_threads = self._peer_threads, set()
        self._end(socket.SHUT_RDWR)  # a client that does not read would block its thread
        join_with_grace(peer_threads)
        self._listener.close()

    def _end(self, how: int) -> None:
        with self._lock:
            kept = self._peer_threads | (
                set(self._multiplexed.values()) if how == socket.SHUT_RD else set()
            )
            for connection, thread in self._connections.items():
                if thread not in kept:
                    shut_down(connection, how)

    def _must_close(self) -> bool:
        """Return whether this thread's connection must close."""
        return self._closed and threading.current_thread() not in self._peer_threads

    def _start(self, connection: socket.socket, origin: str) -> None:
        thread = threading.Thread(
            target=self._serve, args=(connection, origin), name="velocity-connection", daemon=True
        )
        with self._lock:
            if self._closed:
                raise ConnectionAbortedError("the server is shutting down")
            thread.start()
            self._connections[connection] = thread

    def _serve(self, connection: socket.socket, origin: str) -> None:
        session = Session()
        try:
            secured = connection
            if self._tls is not None:
                secured = self._tls.wrap_socket(connection, server_side=True)
            with contextlib.closing(ClientConnection(secured, self._must_close)) as channel:
                try:
                    self._handle_connection(connection, channel, session, origin)
                finally:
                    with self._lock:
                        self._multiplexed.pop(channel, None)
                        self._clients.pop(channel, None)
                    if self._closed and channel.handshake_done and channel.wait_for_deferred(GRACE):
                        channel.send(0, ERROR, STOP_NOTICE)
        except (EOFError, ConnectionError):
            pass  # the client has disconnected
        except OSError as error:
            cause = without_internals(str(error))
            self._rejections.warn(f"closed the connection from {origin}", cause)
        finally:
            self._acceptor.end_handshake(connection)
            session.close()
            with self._lock:
                self._peer_threads.discard(self._connections.pop(connection))
            connection.close()

    def _handle_connection(
        self, connection: socket.socket, channel: ClientConnection, session: Session, origin: str
    ) -> None:
        request = 0
        try:
            request, kind, payload = channel.receive(HELLO_MAX)
            self._acceptor.end_handshake(connection)
            if kind == PEER and self._peers is not None:
                if self._admit_peer(channel):
                    self._peers(channel, payload)
                return
            if kind != HELLO:
                raise FrameError(f"protocol error: the first frame must be HELLO, got kind {kind}")
            guard = self._admit_client(channel, request, payload)
            while True:
                request, kind, payload = channel.receive()
                if kind != READ and self._batcher is None:  # which checks once for each batch
                    channel.check_connected()
                if kind in (READ, APPLY) and self._peers is None:
                    reply = guard.answer_documents(self._handler, kind, payload)
                    if kind == READ and len(reply[1]) < BUFFER_SIZE:
                        channel.buffer_reply(request, *reply)  # pipelined reads share a write
                    else:
                        channel.send(request, *reply)
                    if not channel.has_next():
                        channel.send_buffered()
                elif kind == CALL:
                    self._handle_call(channel, request, payload, session, guard)
                else:
                    raise FrameError(
                        f"protocol error: the server does not accept frames of kind {kind}"
                    )
        except (FrameError, PermissionDeniedError, _TooManyClients) as error:
            self._rejections.warn(f"rejected the connection from {origin}", str(error))
            channel.send(request, ERROR, encoded(error_data(error)))

    def _admit_peer(self, channel: ClientConnection) -> bool:
        """Return False if the server is closing. Raises PermissionDeniedError."""
        grants, names = self._db.config.access, channel.peer_names()
        if grants is not None and not may_be_node(grants, names):
            reason = (
                "permission denied: a node's certificate requires the role 'admin' on the entire "
                f"database, which is not granted to {', '.join(names) or 'this certificate':.80}"
            )
            channel.send(0, PEER, encoded({"refused": reason, "left": False}))
            raise PermissionDeniedError(reason)
        with self._lock:
            if not self._closed:
                self._peer_threads.add(threading.current_thread())
            return not self._closed

    def _admit_client(self, channel: ClientConnection, request: int, hello: bytes) -> Guard:
        """Answer a client's HELLO, or raise the error to send instead."""
        options = check_hello(hello)
        permissions = authenticate(self._db.config, options.get("token"), channel.peer_names())
        guard = Guard(self._db, permissions, self._execute, channel.readiness)
        with self._lock:
            if len(self._clients) >= (limit := clients_max()):
                raise _TooManyClients(f"the server has reached its limit of {limit:,} connections")
            self._clients[channel] = guard.queries
        channel.timeout = serve_client(options.get("timeout"))
        gathers = self._batcher is not None
        about = welcome(
            self._db, gathers=gathers, gathers_reads=gathers, cluster=self._cluster_id()
        )
        channel.send(request, WELCOME, about)
        channel.handshake_done = True
        return guard

    def _handle_call(
        self,
        channel: ClientConnection,
        request: int,
        payload: bytes,
        session: Session,
        guard: Guard,
    ) -> None:
        batcher = self._batcher
        if request == MULTIPLEX and not channel.multiplexed:
            channel.multiplexed = True
            with self._lock:
                self._multiplexed[channel] = threading.current_thread()
        closed = self._closed
        if batcher is not None:
            batched = (
                not closed and guard.allows(payload) and batcher.begin(payload, channel, request)
            )
            if not (batched and channel.has_next()):
                channel.send_buffered()
                batcher.flush()
            if batched:
                return
        channel.send(request, *((ERROR, STOP_NOTICE) if closed else guard.answer(payload, session)))
