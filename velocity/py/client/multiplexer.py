"""Calls of many threads and tasks over one connection, to a server that takes them together.

One thread sends what all have asked meanwhile, and one receives. So many calls take few turns of
the operating system, here and there.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import socket
import threading
import time
from collections import defaultdict, deque
from typing import TYPE_CHECKING, Any

from velocity._core.engine import detect_fork
from velocity._core.errors import UnavailableError, VelocityError
from velocity._core.waiting import TaskWait, Wait, WakeQueue, wake_tasks
from velocity.py.client.connection import BROKEN, Connection, unanswered, unknown_outcome
from velocity.py.client.pool import Pool
from velocity.py.runtime.interrupts import reraise_interrupt
from velocity.py.runtime.threads import in_greenlet, released_on_fork
from velocity.py.wire.frames import CALL, MULTIPLEX, RESULT, Message, framed
from velocity.py.wire.values import encoded

if TYPE_CHECKING:
    from velocity.py.runtime.runner import Runner

NUMBERS = 1 << 32  # a frame has room for these; those up to MULTIPLEX have other meanings


class _Asked:
    """A request, until it is answered. waiter: a thread's Wait, or a TaskWait."""

    __slots__ = ("frames", "reply", "sent", "waiter")

    def __init__(self, frames: bytes, waiter: Any) -> None:
        self.frames = frames
        self.waiter = waiter
        self.sent = False  # perhaps in part, to a server that still took requests
        self.reply: Message | None = None


class _Shared:
    """The connection."""

    def __init__(self, connection: Connection) -> None:
        self.connection = connection
        self._look_for_server, connection.probe = connection.probe, self._look
        self.silent = ""  # why the server is taken to stand still
        self._numbers = itertools.count()
        self._open: dict[int, _Asked] = {}
        self._waiting: deque[_Asked] = deque()  # to be sent
        self._bell = Wait()
        self.awake = WakeQueue(self._bell.end)
        self._refusal = b""  # what the server says to all requests, once it stops
        self.stops = self.ended = False
        for work in (self._send, self._receive):
            threading.Thread(target=work, name="velocity-client", daemon=True).start()

    @property
    def busy(self) -> bool:
        """Whether other threads ask now."""
        return bool(self._open)

    def begin(self, payload: bytes, waiter: Any) -> _Asked:
        number = next(self._numbers) % (NUMBERS - MULTIPLEX) + MULTIPLEX
        self._open[number] = asked = _Asked(framed(number, CALL, payload), waiter)
        self._waiting.append(asked)
        if self.ended:
            self._end_all()
        elif not self.awake.holds_back(len(self._waiting), len(self._open) > len(self._waiting)):
            self._bell.end()
        return asked

    def _look(self) -> None:
        """Nothing has come for long. One look for the server does for all who wait."""
        self.awake.wake_next()  # in case that a thread has died instead of waking the next
        try:
            self.silent = ""
            if self._open:
                self._look_for_server()
        except UnavailableError as error:
            self.silent = str(error)
            raise

    def close(self) -> None:
        """End the connection. Who waits is told."""
        self.stops = True
        with contextlib.suppress(OSError):
            self.connection.socket.shutdown(socket.SHUT_RDWR)

    def forget(self) -> None:
        """In a fork: the connection is its parent's."""
        self.connection.close()

    def _send(self) -> None:
        while not self.ended:
            self._bell.wait(-1)
            asked = [self._waiting.popleft() for _ in range(len(self._waiting))]
            for each in asked:
                each.sent = not self._refusal
            try:
                self.connection.write(b"".join([each.frames for each in asked]))
            except (OSError, VelocityError):
                self.close()
                return

    def _receive(self) -> None:
        answered: list[_Asked] = []
        with contextlib.suppress(*BROKEN, VelocityError):
            while True:
                message = self.connection.receive()
                if message.request == 0:
                    self.stops, self._refusal = True, message.payload
                asked = self._open.pop(message.request, None)
                if asked is not None:
                    asked.sent = message.payload != self._refusal
                    asked.reply = message if asked.sent else None
                    answered.append(asked)
                if not self.connection.has_next():
                    self._wake(answered)
                    answered = []
                    if self.stops and not self._open:
                        break
        self.close()  # first: what is not sent by now never is
        self.ended = True
        self._wake(answered)
        self._end_all()
        self._bell.end()
        self.connection.close()

    def _wake(self, answered: list[_Asked]) -> None:
        waits = []
        of_tasks: defaultdict[Any, list[TaskWait]] = defaultdict(list)  # by their loops
        for asked in answered:
            if type(asked.waiter) is Wait:
                waits.append(asked.waiter)
            else:
                of_tasks[asked.waiter.loop].append(asked.waiter)
        self.awake.wake(waits)
        for loop, there in of_tasks.items():
            wake_tasks(loop, there)

    def _end_all(self) -> None:
        """Nothing is answered any more."""
        for number in list(self._open):
            asked = self._open.pop(number, None)
            if asked is not None:
                self._wake([asked])


def _introduce(connection: Connection) -> bool:
    """Let the server know, by a request's number, that the connection is shared. Only then it
    answers every request when it stops. False: the connection has ended."""
    try:
        connection.send(MULTIPLEX, CALL, encoded({"method": "owner"}))
        if connection.receive()[:2] == (MULTIPLEX, RESULT):
            return True
    except (*BROKEN, UnavailableError) as error:
        reraise_interrupt(error)
    connection.close()
    return False


class Multiplexer:
    """Makes the calls of a client that go together."""

    def __init__(self, pool: Pool) -> None:
        self._pool = pool
        self._shared: _Shared | None = None
        self._owner = 0  # the process that it is of
        self._lock = released_on_fork(threading.Lock())  # held to connect
        self._alone = released_on_fork(threading.Lock())  # held while a thread has its own

    def exchange(self, payload: bytes, reads: bool) -> Message:
        """As Pool.exchange. A thread that asks alone has a connection for itself, which takes no
        turns of other threads. So has each greenlet: waiting for a thread would block all."""
        detect_fork()
        if in_greenlet():
            return self._pool.exchange(CALL, payload, reads)
        shared = self._shared
        if (shared is None or not shared.busy) and self._alone.acquire(blocking=False):
            try:
                return self._pool.exchange(CALL, payload, reads)
            finally:
                self._alone.release()
        end = time.monotonic() + self._pool.timeout
        while shared := self._current() or self._connect(end):
            asked = shared.begin(payload, Wait())
            shared.awake.wait(asked.waiter, -1)
            if asked.reply is not None:
                return asked.reply
            end = self._again(shared, asked, reads, end)
        return self._pool.exchange(CALL, payload, reads)

    async def exchange_in_task(self, runner: Runner, payload: bytes, reads: bool) -> Message:
        """The same for a task."""
        end = time.monotonic() + self._pool.timeout
        while shared := self._current() or await runner.wait(self._connect, end):
            asked = shared.begin(payload, TaskWait(runner.loop()))
            await asked.waiter
            if asked.reply is not None:
                return asked.reply
            end = self._again(shared, asked, reads, end)
        return await runner.wait(self._pool.exchange, CALL, payload, reads)

    def _again(self, shared: _Shared, asked: _Asked, reads: bool, end: float) -> float:
        """Until when a call without an answer is tried again. Raises UnavailableError if never."""
        if shared.silent and reads and len(self._pool.addresses) > 1:  # another may answer
            return time.monotonic() + self._pool.timeout
        if asked.sent and (shared.silent or not reads):
            raise unknown_outcome(shared.silent or "the server has ended")
        if time.monotonic() > end:
            raise unanswered(shared.connection)
        return end

    def _current(self) -> _Shared | None:
        shared = self._shared
        return None if shared is None or shared.stops or self._owner != os.getpid() else shared

    def _connect(self, end: float) -> _Shared | None:
        """None: the server takes no calls together."""
        detect_fork()
        if in_greenlet():
            return None
        with self._lock:
            shared = self._shared
            if shared is not None and self._owner != os.getpid():
                shared.forget()
            while (shared := self._current()) is None:
                connection = self._pool.take(end)
                if not connection.gathers:
                    self._pool.keep(connection)
                    return None
                if _introduce(connection):
                    self._shared, self._owner = _Shared(connection), os.getpid()
                elif time.monotonic() > end:
                    raise unanswered(connection)
        if self._pool.closed:  # perhaps just before
            self.close()
        return shared

    def close(self) -> None:
        if self._shared is not None and self._owner == os.getpid():
            self._shared.close()
