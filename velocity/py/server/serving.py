"""Server: serves an open database to other processes.

The core handles reads and writes of documents, and prepared queries, without waiting for the GIL.
All other calls run here, on a pool of threads that grows and shrinks with the load.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Sequence
from types import TracebackType

from velocity._core.engine import FastPathHandler, Request, SocketServer
from velocity._core.errors import PermissionDeniedError, UnavailableError, VelocityError
from velocity._core.waiting import Wait
from velocity.py.api.database import VelocityDB
from velocity.py.config.tls import TLSConfig
from velocity.py.embedded.backend import embedded_backend
from velocity.py.rpc.session import QueueIsIdle, Session
from velocity.py.rpc.watch_request import WatchIsIdle
from velocity.py.runtime.shutdown import stop_at_exit
from velocity.py.runtime.threads import BackgroundThread, native_lock
from velocity.py.server.guard import Guard
from velocity.py.server.idle_watches import IdleWatches
from velocity.py.server.limits import RunningQueries
from velocity.py.server.permissions import UNRESTRICTED, authenticate
from velocity.py.server.prepared_queries import PreparedQueries
from velocity.py.server.rejections import RejectionLog
from velocity.py.server.sockets import Listener
from velocity.py.server.threads import STALL_TIMEOUT, ThreadServer, join_with_grace
from velocity.py.server.welcome import welcome
from velocity.py.wire.addresses import Address
from velocity.py.wire.errors import OUTCOME_TEXT, error_data
from velocity.py.wire.features import MAILBOX_CALLS, UNMET
from velocity.py.wire.frames import CALL, ERROR, HELLO, RESULT, WELCOME
from velocity.py.wire.handshake import STOP_NOTICE, check_hello
from velocity.py.wire.values import encoded

ENDED = 0  # the request kind that reports a closed connection
THREADS_MAX = 256  # concurrent calls
IDLE = 5.0  # seconds without a call before a thread exits; one always remains idle
REGISTRATION = 1.0  # seconds to wait for a thread to start


def _refusals() -> tuple[bytes, ...]:
    """Return the errors that the core sends itself, ordered as server_refusal (serve/server.h)."""
    texts = (
        ("protocol error: the server received an invalid request", "not-applied"),
        (
            "the server could not complete the request, probably for lack of memory. "
            f"{OUTCOME_TEXT['unknown']}",
            "unknown",
        ),
    )
    return STOP_NOTICE, *(encoded(error_data(UnavailableError(*each))) for each in texts)


class Server:
    """A running server, which gives other processes access to an open database.

    Call `velocity.serve` to create one. It runs in background threads until the server or the
    database is closed. As a context manager, it closes at the end of the block.
    """

    def __init__(
        self,
        db: VelocityDB,
        addresses: Sequence[Address],
        tls: TLSConfig | None = None,
        stall_timeout: float = STALL_TIMEOUT,
        marks: memoryview | None = None,
    ) -> None:
        """`marks` is the memory in which the core keeps each connection's request mark. It is given
        for the processes that share a directory. They can open its files, so no grant applies.
        """
        self._db, backend = db, embedded_backend(db)
        self._registry = backend.admin.servers  # closing the database closes these
        self._shared = marks is not None
        self._pid = os.getpid()
        self._listeners: list[Listener] = []
        self._threaded: list[ThreadServer] = []
        self._threads: dict[Wait, BackgroundThread] = {}
        self._sessions: dict[int, tuple[Session, Guard]] = {}  # by connection
        self._engine, self._idle_watches = backend.engine, IdleWatches()
        self._rejections = RejectionLog()
        self._lock = native_lock()  # guards _threads
        self._handler = FastPathHandler(backend.engine, db._transaction_engine is not None)
        self._queries = PreparedQueries(db)
        sockets = []
        try:
            for address in addresses:
                listener = Listener(address)
                self._listeners.append(listener)
                its_tls = tls if address.path is None else None
                # The core's threads can neither terminate TLS nor catch up with a local owner.
                if its_tls is None and not backend.engine.has_local_owner:
                    sockets.append(listener.socket)
                else:
                    self._threaded.append(ThreadServer(db, listener.socket, its_tls, stall_timeout))
            descriptors = [each.detach() for each in sockets]
            self._core = SocketServer(
                self._handler,
                self._queries.statements,
                descriptors,
                _refusals(),
                stall_timeout,
                marks,
            )
        except BaseException:
            self._close_listeners()
            raise
        self._start(self._handle_control)
        self._start(self._handle_calls)
        self._registry.append(self)
        stop_at_exit(self)

    def _close_listeners(self) -> None:
        for server in self._threaded:
            server.close()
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
        return int(self._core.counts()[0]) + sum(each.clients for each in self._threaded)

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
        if self._pid != os.getpid() or self not in self._registry:
            return  # a forked child does not own the server
        self._registry.remove(self)
        self._close_listeners()
        self._core.stop()
        for session, _ in list(self._sessions.values()):
            session.close()  # ends blocked calls
        RunningQueries.stop_all([guard.queries for _, guard in list(self._sessions.values())])
        self._core.join()
        with self._lock:
            threads = list(self._threads.values())
        join_with_grace(threads + self._idle_watches.close())
        self._queries.statements.clear()

    def _start(self, work: Callable[..., None], *args: object) -> None:
        registered = Wait()

        def run() -> None:
            try:
                self._core.register_thread()
                registered.end()
                work(*args)
            finally:
                with self._lock:
                    del self._threads[registered]

        with self._lock:
            self._threads[registered] = BackgroundThread("velocity-serve", run)
        registered.wait(REGISTRATION)

    def _handle_control(self) -> None:
        """Handle handshakes and disconnects, which must not queue behind calls."""
        while (request := self._core.take(control=True)) is not None:
            if request.kind == HELLO:
                request.answer(*self._handshake(request))
            elif request.kind == ENDED and request.connection in self._sessions:
                session, guard = self._sessions.pop(request.connection)
                guard.queries.stop()
                self._end_session(session)

    def _end_session(self, session: Session) -> None:
        """Release a session's resources in another thread, since that may wait for a commit."""
        session.closed = True
        if session.has_resources():
            try:
                self._start(session.close)
            except RuntimeError:  # at a thread limit, or during exit
                session.close()

    def _handshake(self, request: Request) -> tuple[int, bytes]:
        try:
            token = check_hello(request.payload).get("token")
            permissions = UNRESTRICTED if self._shared else authenticate(self._db.config, token)
            guard = Guard(self._db, permissions)
            slot, generation = divmod(request.connection, 1 << 32)
            mark = {"place": slot, "turn": generation} if self._shared else {}
            # A mailbox is no faster for requests that Python must check.
            features = [MAILBOX_CALLS, UNMET]
            about = welcome(self._db, features, mailboxes=not guard.checks_reads, **mark)
        except VelocityError as error:
            if isinstance(error, PermissionDeniedError):
                self._rejections.warn("rejected a connection", str(error))
            return ERROR, encoded(error_data(error))
        if guard.checks_writes:
            request.restrict(guard.checks_reads, guard.checks_writes)
        self._sessions[request.connection] = Session(self._engine), guard
        return WELCOME, about

    def _next_call(self) -> Request | None:
        """Return None if the server has stopped, or if this thread is idle and not the only one."""
        while (request := self._core.take(timeout=IDLE)) is None:
            if self._core.stopped or not self._core.backlogged:
                break
        return request

    def _handle_calls(self) -> None:
        while (request := self._next_call()) is not None:
            if self._core.backlogged and len(self._threads) < THREADS_MAX:
                with contextlib.suppress(RuntimeError):  # at a thread limit, or during exit
                    self._start(self._handle_calls)
            if request.kind == RESULT:
                self._queries.log_slow(request.payload, request.seconds)
                request.finish()
                continue
            client = self._sessions.get(request.connection)
            if client is None:
                continue  # the client has disconnected
            session, guard = client
            request.begin()
            if request.kind == CALL:
                try:
                    reply = guard.answer(request.payload, session)
                except WatchIsIdle as waiting:
                    request.suspend()
                    self._idle_watches.add(waiting.request, request)
                    continue
                except QueueIsIdle:
                    request.park()
                    continue
                if reply[0] == RESULT:
                    self._queries.prepare(request.payload)
            else:
                reply = guard.answer_documents(self._handler, request.kind, request.payload)
            request.answer(*reply)
