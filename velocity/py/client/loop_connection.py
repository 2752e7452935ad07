"""LoopConnection: a connection whose requests an asyncio event loop sends and receives.

It never connects and never resends. If it is lost, each request records what is known about it, and
the task continues on the blocking client in a thread.
"""

from __future__ import annotations

import contextlib
import socket
import threading
import time
from typing import TYPE_CHECKING

from velocity._core.engine import detect_fork
from velocity._core.errors import UnavailableError
from velocity._core.interrupts import reraise_interrupt
from velocity._core.waiting import TaskWait, resume_tasks
from velocity.py.client.connection import BROKEN, Connection, reason, unknown_outcome
from velocity.py.wire.frames import ERROR, FrameError, Message, framed
from velocity.py.wire.handshake import STOP_NOTICE

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop, TimerHandle


class LoopRequest:
    """A request in flight. After `waiter` has ended, it has a reply unless it was lost."""

    __slots__ = ("end", "id", "reply", "sent", "waiter")

    def __init__(self, id: int, end: int, waiter: TaskWait) -> None:
        self.id, self.waiter = id, waiter
        self.end = end  # the offset after its last byte, in all that the connection sends
        self.reply: Message | None = None
        self.sent = False  # if it was lost: whether the server may have executed it


class LoopConnection:
    """Owns a connection. Only the loop's thread may use it, unless the loop is not running."""

    def __init__(self, loop: AbstractEventLoop, connection: Connection) -> None:
        self.connection = connection
        self.in_flight: dict[int, LoopRequest] = {}
        self.pipelined = False  # it may have several requests in flight
        self.stopping = False  # it takes no new requests, and closes after the last reply
        self.failure: UnavailableError | None = None  # for the sent requests, once it is lost
        self.unresponsive = False  # it was lost because the server failed a probe
        self._loop, self._fd = loop, connection.socket.fileno()
        self._unsent: list[bytes] = []
        self._queued = self._written = 0  # bytes
        self._flush_due = self._awaits_space = False
        self._progress = 0.0  # when data last moved, or the first request in flight began
        self._timer: TimerHandle | None = None
        self._monitored = False  # the timer or a probe is running
        loop.add_reader(self._fd, self._read)

    def begin(self, kind: int, payload: bytes) -> LoopRequest:
        """Send a request. The caller must await its `waiter` next.

        While others are in flight, the requests of one iteration of the loop share a write.
        """
        id = self.connection.state.next_request()
        frames = framed(id, kind, payload)
        self._unsent.append(frames)
        self._queued += len(frames)
        self.in_flight[id] = request = LoopRequest(id, self._queued, TaskWait(self._loop))
        if len(self.in_flight) == 1:
            self._progress = time.monotonic()
            self._flush()
            if not self._monitored:
                self._monitor(self.connection.silence)
        elif not self._flush_due:
            self._flush_due = True
            self._loop.call_soon(self._flush)
        return request

    def drain(self) -> None:
        """Take no new requests, and close once those in flight are answered."""
        self.stopping = True
        if not self.in_flight:
            self.close()

    def close(self) -> None:
        """Close the connection without waking the tasks that wait for it. Idempotent."""
        self.stopping = True
        if self.connection.open:
            if self._timer is not None:
                self._timer.cancel()
            if not self._loop.is_closed():
                self._loop.remove_reader(self._fd)
                self._loop.remove_writer(self._fd)
            self.connection.close()

    def shut_down(self) -> None:
        """Disconnect. The loop then finds the connection lost. Any thread may call this."""
        self.stopping = True
        with contextlib.suppress(OSError):
            self.connection.socket.shutdown(socket.SHUT_RDWR)

    def _flush(self) -> None:
        self._flush_due = False
        if not self._unsent or not self.connection.open:
            return
        frames = b"".join(self._unsent)
        try:
            rest = self.connection.write_now(frames)
        except OSError as error:
            reraise_interrupt(error)
            self.shut_down()  # replies and the stop notice may still be readable
            return
        self._written += len(frames) - len(rest)
        self._unsent = [rest] if rest else []
        if rest and not self._awaits_space:
            self._loop.add_writer(self._fd, self._flush)
        elif self._awaits_space and not rest:
            self._loop.remove_writer(self._fd)
        self._awaits_space = bool(rest)

    def _read(self) -> None:
        detect_fork()
        self._progress = time.monotonic()
        answered: list[TaskWait] = []
        try:
            for message in self.connection.receive_now():
                request = self.in_flight.pop(message.request, None)
                if request is None:
                    if self._is_final_notice(message):
                        self._written = 0  # no unanswered request has had an effect
                        raise EOFError("the server is shutting down")
                    continue
                if message.kind == ERROR and message.payload == STOP_NOTICE:
                    self.stopping = True
                else:
                    request.reply = message
                answered.append(request.waiter)
        except BROKEN as error:
            answered += self._lose(unknown_outcome(self.connection, reason(error)))
        if self.stopping:
            self.drain()
        resume_tasks(iter(answered))

    def _is_final_notice(self, message: Message) -> bool:
        """Handle a message that answers no request. Raises FrameError unless it is a notice."""
        if message.request:
            raise FrameError(f"protocol error: got a reply to unknown request {message.request}")
        self.stopping = True
        # Another notice may precede the replies to earlier requests that are still running.
        is_proof = message.payload == STOP_NOTICE or not self.pipelined
        return is_proof and bool(self.connection.about.get("final_notice"))

    def _lose(self, failure: UnavailableError) -> list[TaskWait]:
        """Close the connection, and return the waits of the unanswered requests."""
        self.failure = failure
        self.close()
        lost, self.in_flight = self.in_flight.values(), {}
        for request in lost:
            request.sent = request.end <= self._written
        return [request.waiter for request in lost]

    def _monitor(self, seconds: float) -> None:
        self._monitored = True
        self._timer = self._loop.call_later(seconds, self._check_silence)

    def _check_silence(self) -> None:
        """Probe a silent server. A reply may take as long as the server is alive."""
        left = self._progress + self.connection.silence - time.monotonic()
        if not self.in_flight:
            self._monitored = False
        elif left > 0:
            self._monitor(left)
        else:
            probe = threading.Thread(
                target=self._probe, args=(self._progress,), name="velocity-probe", daemon=True
            )
            try:
                probe.start()
            except RuntimeError:  # at a thread limit, or during exit
                self._monitor(self.connection.silence)

    def _probe(self, progress: float) -> None:
        """Runs in its own thread."""
        failure = None
        try:
            self.connection.check_alive()
        except UnavailableError as error:
            failure = error
        finally:
            with contextlib.suppress(RuntimeError):  # the loop is closed
                self._loop.call_soon_threadsafe(self._end_probe, progress, failure)

    def _end_probe(self, progress: float, failure: UnavailableError | None) -> None:
        if not self.connection.open:
            return
        if failure is None or progress != self._progress or self.connection.has_ended():
            self._monitor(self.connection.silence)
        else:
            self.unresponsive = True
            resume_tasks(iter(self._lose(failure)))
