"""Multiplexes the calls of many threads and tasks over one connection, if the server allows it.

One thread sends all pending requests together, and another receives the replies. Many calls then
share few system calls and context switches, on both sides.
"""

from __future__ import annotations

import contextlib
import itertools
import socket
import threading
import time
from collections import defaultdict, deque
from typing import TYPE_CHECKING, Any

from velocity._core.engine import detect_fork
from velocity._core.errors import UnavailableError, VelocityError
from velocity._core.interrupts import reraise_interrupt
from velocity._core.waiting import TaskWait, Wait, WakeQueue, wake_tasks
from velocity.py.client.connection import BROKEN, Connection, unanswered, unknown_outcome
from velocity.py.client.failover import Failover
from velocity.py.client.pool import Pool
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.runtime.threads import in_greenlet, released_on_fork
from velocity.py.wire.frames import CALL, ERROR, MULTIPLEX, RESULT, Message, framed
from velocity.py.wire.handshake import is_stop_notice
from velocity.py.wire.values import encoded

if TYPE_CHECKING:
    from velocity.py.runtime.runner import Runner

REQUEST_IDS = 1 << 32  # request IDs that fit in a frame; those below MULTIPLEX are reserved


class _Request:
    """A request that awaits its reply. `waiter` is a thread's Wait or a TaskWait."""

    __slots__ = ("frames", "reply", "sent", "waiter")

    def __init__(self, frames: bytes, waiter: Any) -> None:
        self.frames = frames
        self.waiter = waiter
        self.sent = False  # at least partly sent, to a server that still accepted requests
        self.reply: Message | None = None


class _MultiplexedConnection:
    """The multiplexed connection, with its sending and receiving threads."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self._probe_server, connection.probe = connection.probe, self._probe
        self.unresponsive = ""  # why the server is considered unresponsive
        self._numbers = itertools.count()
        self._in_flight: dict[int, _Request] = {}
        self._unsent: deque[_Request] = deque()  # not sent yet
        self._sender_wakeup = Wait()
        self.awake = WakeQueue(self._sender_wakeup.end)
        self._refusing = False  # the server has announced that it refuses all further requests
        self.stopping = self._draining = self.ended = False
        for work in (self._send, self._receive):
            threading.Thread(target=work, name="velocity-client", daemon=True).start()

    @property
    def busy(self) -> bool:
        """Whether requests are in flight."""
        return bool(self._in_flight)

    def begin(self, payload: bytes, waiter: Any) -> _Request:
        number = next(self._numbers) % (REQUEST_IDS - MULTIPLEX) + MULTIPLEX
        self._in_flight[number] = request = _Request(framed(number, CALL, payload), waiter)
        if self._draining:  # read after the request is listed: drain() does it the other way round
            if self._in_flight.pop(number, None) is not None:
                self._wake([request])
            self.drain()
            return request
        self._unsent.append(request)
        if self.ended:
            self._fail_all()
        elif not self.awake.should_delay(
            len(self._unsent), len(self._in_flight) > len(self._unsent)
        ):
            self._sender_wakeup.end()
        return request

    def _probe(self) -> None:
        """Probe the server after a period without replies, once for all waiting callers."""
        self.awake.wake_next()  # in case a thread died before waking the next one
        try:
            self.unresponsive = ""
            if self._in_flight:
                self._probe_server()
        except UnavailableError as error:
            self.unresponsive = str(error)
            raise

    def drain(self) -> None:
        """Send no new requests, and close once those in flight are answered."""
        self.stopping = self._draining = True
        if not self._in_flight:
            self.close()

    def close(self) -> None:
        """Shut the connection down. The receiving thread then wakes all callers."""
        self.stopping = True
        with contextlib.suppress(OSError):
            self.connection.socket.shutdown(socket.SHUT_RDWR)

    def _send(self) -> None:
        while not self.ended:
            self._sender_wakeup.wait(-1)
            request = [self._unsent.popleft() for _ in range(len(self._unsent))]
            for each in request:
                each.sent = not self._refusing
            try:
                self.connection.write(b"".join([each.frames for each in request]))
            except (OSError, VelocityError):
                self.close()
                return

    def _receive(self) -> None:
        answered: list[_Request] = []
        with contextlib.suppress(*BROKEN, VelocityError):
            while True:
                message = self.connection.receive()
                if message.request == 0:
                    self.stopping = self._refusing = True
                request = self._in_flight.pop(message.request, None)
                if request is not None:
                    if is_stop_notice(message):  # a refusal may precede the announcement
                        self.stopping, request.sent = True, False
                    else:
                        request.sent, request.reply = True, message
                    answered.append(request)
                if not self.connection.has_next():
                    self._wake(answered)
                    answered = []
                    if self.stopping and not self._in_flight:
                        break
        self.close()  # first, so that unsent requests stay unsent
        self.ended = True
        self._wake(answered)
        self._fail_all()
        self._sender_wakeup.end()
        self.connection.close()

    def _wake(self, answered: list[_Request]) -> None:
        waits = []
        task_waits: defaultdict[Any, list[TaskWait]] = defaultdict(list)  # by event loop
        for request in answered:
            if type(request.waiter) is Wait:
                waits.append(request.waiter)
            else:
                task_waits[request.waiter.loop].append(request.waiter)
        self.awake.wake(waits)
        for loop, loop_waits in task_waits.items():
            wake_tasks(loop, loop_waits)

    def _fail_all(self) -> None:
        """Wake every caller that is still waiting, without a reply."""
        for number in list(self._in_flight):
            request = self._in_flight.pop(number, None)
            if request is not None:
                self._wake([request])


def _announce(connection: Connection) -> bool:
    """Announce multiplexing with the request ID MULTIPLEX.

    Only then does the server reply to every request when it shuts down. Returns False if the
    connection is lost.
    """
    try:
        connection.send(MULTIPLEX, CALL, encoded({"method": "owner"}))
        if connection.receive()[:2] == (MULTIPLEX, RESULT):
            return True
    except (*BROKEN, UnavailableError) as error:
        reraise_interrupt(error)
    connection.close()
    return False


class Multiplexer:
    """Routes the concurrent calls of a client over one multiplexed connection."""

    def __init__(self, pool: Pool) -> None:
        self._pool = pool
        self._shared: _MultiplexedConnection | None = None
        self._lock = released_on_fork(threading.Lock())  # held to connect
        self._pooled_call = released_on_fork(threading.Lock())  # held during a call on the pool
        reset_on_fork(self, Multiplexer._drop_inherited)

    def _drop_inherited(self) -> None:
        self._shared = None

    def exchange(self, payload: bytes, reads: bool) -> Message:
        """As Pool.exchange, but multiplexed when calls overlap.

        A single caller uses a pooled connection, which avoids context switches. So does every
        greenlet, because waiting for a thread would block all of them.
        """
        detect_fork()
        if in_greenlet():
            return self._pool.exchange(CALL, payload, reads)
        shared = self._shared
        if (shared is None or not shared.busy) and self._pooled_call.acquire(blocking=False):
            try:
                return self._pool.exchange(CALL, payload, reads)
            finally:
                self._pooled_call.release()
        deadline, failover = time.monotonic() + self._pool.timeout, None
        while shared := self._current() or self._connect(deadline):
            request = shared.begin(payload, Wait())
            shared.awake.wait(request.waiter, -1)
            if (reply := request.reply) is None:
                deadline = self._retry_deadline(shared, request, reads, deadline)
                continue
            if reply.kind != ERROR:
                return reply
            failover = failover or Failover(self._pool, reads, deadline)
            if not (failover.leaves(shared.connection, reply) and failover.finds_node()):
                return reply
        return self._pool.exchange(CALL, payload, reads)

    async def exchange_in_task(self, runner: Runner, payload: bytes, reads: bool) -> Message:
        """As `exchange`, for an asyncio task."""
        deadline, failover = time.monotonic() + self._pool.timeout, None
        while shared := self._current() or await runner.wait(self._connect, deadline):
            request = shared.begin(payload, TaskWait(runner.loop()))
            await request.waiter
            if (reply := request.reply) is None:
                deadline = self._retry_deadline(shared, request, reads, deadline)
                continue
            if reply.kind != ERROR:
                return reply
            failover = failover or Failover(self._pool, reads, deadline)
            if not (
                failover.leaves(shared.connection, reply) and await runner.wait(failover.finds_node)
            ):
                return reply
        return await runner.wait(self._pool.exchange, CALL, payload, reads)

    def _retry_deadline(
        self, shared: _MultiplexedConnection, request: _Request, reads: bool, deadline: float
    ) -> float:
        """Return the deadline for resending an unanswered call.

        Raises UnavailableError if it must not be resent.
        """
        # Another server may respond.
        if shared.unresponsive and reads and len(self._pool.addresses) > 1:
            return time.monotonic() + self._pool.timeout
        if request.sent and (shared.unresponsive or not reads):
            raise unknown_outcome(shared.connection, shared.unresponsive or "connection lost")
        if time.monotonic() > deadline:
            raise unanswered(shared.connection)
        return deadline

    def _current(self) -> _MultiplexedConnection | None:
        detect_fork()
        shared = self._shared
        if shared is None or shared.stopping:
            return None
        if shared.connection.text in self._pool.left:
            shared.drain()
            return None
        return shared

    def _connect(self, deadline: float) -> _MultiplexedConnection | None:
        """Return the multiplexed connection, or None if multiplexing is not available."""
        detect_fork()
        if in_greenlet():
            return None
        with self._lock:
            while (shared := self._current()) is None:
                connection = self._pool.take(deadline)
                if not connection.gathers:
                    self._pool.keep(connection)
                    return None
                if _announce(connection):
                    self._shared = _MultiplexedConnection(connection)
                elif time.monotonic() > deadline:
                    raise unanswered(connection)
        if self._pool.closed:  # possibly by a concurrent call
            self.close()
        return shared

    def close(self) -> None:
        detect_fork()  # a child must not shut down its parent's connection
        if self._shared is not None:
            self._shared.drain()
