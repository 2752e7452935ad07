"""Server: serves an open database to other processes.

The core handles reads and writes of documents, and prepared queries, without waiting for the GIL.
All other calls run here, on a pool of threads that grows and shrinks with the load. So does every
request to a cluster node, or to a read-only handle that must first catch up with a local owner.
"""

import contextlib
import os
import socket
from collections.abc import Callable, Sequence
from types import TracebackType

from velocity._core.engine import (
    ON_ACCEPTED,
    ON_BURST,
    ON_ENDED,
    ON_RELAY,
    ON_WARNING,
    FastPathHandler,
    Request,
    SocketServer,
)
from velocity._core.errors import QueryError, UnavailableError
from velocity._core.waiting import Wait
from velocity.py.api.database import VelocityDB
from velocity.py.config.cluster import holder_of
from velocity.py.config.tls import TLSConfig, endpoint_of
from velocity.py.embedded.backend import embedded_backend
from velocity.py.rpc.deadline import served
from velocity.py.rpc.dispatch import reply_of
from velocity.py.rpc.session import QueueIsIdle, Session
from velocity.py.rpc.watches import WatchIsIdle
from velocity.py.runtime.shutdown import stop_at_exit
from velocity.py.runtime.threads import BackgroundThread, join_all, native_lock
from velocity.py.server.clients import Client, Clients, NodeHooks, connection_limits
from velocity.py.server.idle_watches import IdleWatches
from velocity.py.server.limits import RunningQueries
from velocity.py.server.prepared_queries import PreparedQueries
from velocity.py.server.sockets import ListeningSocket
from velocity.py.server.welcome import core_welcome
from velocity.py.tls.holder import Holder, server_at
from velocity.py.wire.addresses import Address, address_of
from velocity.py.wire.errors import error_data, unavailable
from velocity.py.wire.frames import CALL, ERROR, HELLO, RESULT
from velocity.py.wire.handshake import STOP_NOTICE
from velocity.py.wire.values import encoded

STALL_TIMEOUT = 60.0  # seconds for which a client may stall in the middle of a transfer
HANDSHAKE_TIMEOUT = 10.0  # seconds for TLS and the first message together
GRACE = 5.0  # seconds that closing waits for threads. A longer call ends with the database
THREADS_MAX = 256  # concurrent calls. Bursts are instead limited to one per connection
IDLE = 5.0  # seconds without a call before a thread exits; one always remains idle
REGISTRATION = 1.0  # seconds to wait for a thread to start


def _refusals() -> tuple[bytes, ...]:
    """Return the errors that the core sends itself, ordered as server_refusal (serve/server.h)."""
    errors = (
        UnavailableError("protocol error: the server received an invalid request", "not-applied"),
        unavailable(
            "the server could not complete the request, probably for lack of memory", "unknown"
        ),
    )
    return STOP_NOTICE, *(encoded(error_data(each)) for each in errors)


class Server:
    """A running server, which gives other processes access to an open database.

    Call `velocity.serve` to create one. It runs in background threads until the server or the
    database is closed. As a context manager, it closes at the end of the block.
    """

    def __init__(
        self,
        db: VelocityDB,
        addresses: Sequence[Address | ListeningSocket],
        tls: TLSConfig | None = None,
        stall_timeout: float = STALL_TIMEOUT,
        marks: memoryview | None = None,
        node: NodeHooks | None = None,
    ) -> None:
        """`marks` is the memory in which the core keeps each connection's request mark. It is given
        for the processes that share a directory. They can open its files, so no grant applies.
        """
        self._db, backend = db, embedded_backend(db)
        self._registry = backend.admin.servers  # closing the database closes these
        self._node, self._stall_timeout = node, stall_timeout
        self._pid, self._closed = os.getpid(), False
        self._listeners: list[ListeningSocket] = []
        self._threads: dict[Wait, BackgroundThread] = {}
        self._lock = native_lock()  # guards _threads and _closed
        self._idle_watches = IdleWatches()
        self._handler = FastPathHandler(backend.engine, db._transaction_engine is not None)
        self._queries = PreparedQueries(db)
        forwards, shared = node is not None or backend.engine.has_local_owner, marks is not None
        try:
            for each in addresses:
                self._listeners.append(
                    each if isinstance(each, ListeningSocket) else ListeningSocket(each)
                )
            sockets = [each.socket for each in self._listeners]
            secured = [each for each in sockets if tls and (node or each.family != socket.AF_UNIX)]
            engine, tls = None if forwards else backend.engine, tls if secured else None
            self._tls = None if tls is None else endpoint_of(tls, True, self._holder())
            self._clients = Clients(db, engine, self._tls, node, shared)
            self._core = SocketServer(
                self._handler,
                self._queries.statements,
                {each.detach(): each in secured for each in sockets},
                _refusals(),
                stall_timeout=stall_timeout,
                handshake_timeout=HANDSHAKE_TIMEOUT,
                handshakes_max=connection_limits(self._clients.relayed)[1],
                forwards=forwards,
                marks=marks,
                welcome=core_welcome(db) if shared else b"",
            )
        except BaseException:
            self._close_listeners()
            raise
        for path in (tls.cert, tls.ca) if tls else ():
            backend.admin.monitor_certificate(path)
        self._start(self._handle_control)
        self._start(self._handle_calls)
        self._registry.append(self)
        stop_at_exit(self)

    def _holder(self) -> Holder:
        """Return what clients and other nodes expect of the server's certificate."""
        if self._node is not None and (cluster := self._db.config.cluster) is not None:
            return holder_of(cluster)
        return server_at(*(address_of(each).host for each in self.addresses))

    def _close_listeners(self) -> None:
        for listener in self._listeners:
            listener.socket.close()
            listener.remove_file()

    @property
    def addresses(self) -> list[str]:
        """The addresses that the server listens on, in the form that `velocity.connect` accepts.

        If port 0 was requested, the address has the port that the system chose.
        """
        return [listener.text for listener in self._listeners]

    @property
    def clients(self) -> int:
        """The number of open client connections. One client may have several."""
        return self._core.counts()[0]

    def __repr__(self) -> str:
        return f"<velocity.Server {', '.join(self.addresses)}>"

    def __enter__(self) -> Server:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self.close()

    def close(self) -> None:
        """Stop the server and close all its connections.

        Running queries are stopped after a second, and other requests get a few seconds to finish.
        The database stays open. Calling this method again, or in a forked child, has no effect.
        """
        if self._pid != os.getpid():
            return  # a forked child does not own the server
        with self._lock:
            if self._closed:
                return
            self._closed = True
        self._registry.remove(self)
        self._close_listeners()
        self._core.stop()
        for client in self._clients.all():
            client.session.close()  # ends blocked calls
        self._idle_watches.close()  # answers the requests of the watches that are now closed
        RunningQueries.stop_all([each.guard.queries for each in self._clients.all()])
        self._core.join()
        with self._lock:
            threads = list(self._threads.values())
        join_all(threads + self._idle_watches.close() + self._clients.relay_threads(), GRACE)
        self._queries.statements.clear()

    def _apply_access(self) -> None:
        self._clients.apply_access()

    def _start(self, work: Callable[[], None], limited: bool = False) -> None:
        registered = Wait()

        def run() -> None:
            try:
                self._core.register_thread()
                registered.end()
                work()
            finally:
                with self._lock:
                    del self._threads[registered]

        with self._lock:
            if limited and len(self._threads) >= THREADS_MAX:
                return
            self._threads[registered] = BackgroundThread("velocity-serve", run)
        registered.wait(REGISTRATION)

    def _handle_control(self) -> None:
        """Handle handshakes and disconnects, which must not queue behind calls."""
        rejections, denials = self._clients.rejections, self._clients.denials
        while True:
            stopped = self._core.stopped  # then all events are in the queue
            timeout = min(rejections.next_summary(), denials.next_summary())
            request = self._core.take(control=True, timeout=timeout)
            denials.end_period_if_due()
            rejections.end_period_if_due()
            if request is not None:
                try:
                    self._handle_event(request)
                except Exception as error:  # for example, at a thread limit
                    rejections.warn("cannot serve a connection", str(error) or repr(error))
                request.finish()
            elif stopped:
                return

    def _handle_event(self, request: Request) -> None:
        clients = self._clients
        if request.kind == ON_ACCEPTED:
            clients.secure(request)
        elif request.kind == ON_RELAY:
            clients.relay(request, self._stall_timeout)
        elif request.kind == HELLO:
            clients.admit(request)
        elif request.kind == ON_ENDED:
            self._end_session(clients.end(request))
        elif request.kind == ON_WARNING:
            clients.rejections.warn(*request.payload.decode(errors="replace").split("\n", 1))
        else:
            clients.hand_over(request, self._stall_timeout)

    def _end_session(self, session: Session | None) -> None:
        """Release a session's resources in another thread, since that may wait for a commit."""
        if session is not None and session.has_resources():
            try:
                self._start(session.close)
            except RuntimeError:  # at a thread limit, or during exit
                session.close()

    def _next_call(self) -> Request | None:
        """Return None if the server has stopped, or if this thread is idle and not the only one."""
        while (request := self._core.take(timeout=IDLE)) is None:
            if self._core.stopped or not self._core.backlogged:
                break
        return request

    def _handle_calls(self) -> None:
        while (request := self._next_call()) is not None:
            is_burst = request.kind == ON_BURST
            if self._core.backlogged:
                with contextlib.suppress(RuntimeError):  # at a thread limit, or during exit
                    self._start(self._handle_calls, limited=not is_burst)
            if request.kind == RESULT:
                self._queries.log_slow(request.payload, request.seconds)
                request.finish()
            elif (client := self._clients.of(request)) is None:
                request.finish()
            elif is_burst:
                self._handle_burst(client, request)
            else:
                self._handle_request(client, request)

    def _handle_request(self, client: Client, request: Request) -> None:
        request.begin()
        payload = request.payload
        try:
            reply = self._execute(client, request.kind, payload)
        except WatchIsIdle as waiting:
            request.suspend()
            self._idle_watches.add(waiting.request, request)
        except QueueIsIdle:
            request.park()
        else:
            if reply[0] == RESULT:
                self._queries.prepare(payload)
            request.answer(*reply)

    def _handle_burst(self, client: Client, burst: Request) -> None:
        """Begin a connection's requests in order. Those that a node batches finish later."""
        served.caller = client.caller
        node, allows = self._node, client.guard.allows
        for position, request in enumerate(iter(burst.next_member, None)):
            kind, payload = request.kind, request.payload
            if self._closed or not request.connected:
                request.answer_later(ERROR, STOP_NOTICE)
            elif not (node and kind == CALL and allows(payload) and node.batch(payload, request)):
                if position:  # this one may block
                    self._core.flush()
                    self._flush_batch()
                try:
                    request.answer_later(*self._execute(client, kind, payload))
                except WatchIsIdle as waiting:
                    self._idle_watches.add(waiting.request, request)
        burst.finish()
        self._flush_batch()

    def _flush_batch(self) -> None:
        if self._node is not None:
            self._node.flush()

    def _execute(self, client: Client, kind: int, payload: bytes) -> tuple[int, bytes]:
        if kind == CALL:
            return client.guard.handle_call(payload, client.session)
        if self._node is None:
            return client.guard.handle_documents(self._handler, kind, payload)
        return reply_of(QueryError("a cluster node accepts only CALL frames"), failed=True)
