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
from velocity._core.waiting import LoopRequests, TaskWait, resume_tasks
from velocity.py.client.connection import BROKEN, Connection, reason, unknown_outcome
from velocity.py.wire.frames import FrameError, Message
from velocity.py.wire.handshake import is_stop_notice, shutting_down

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop, TimerHandle


class LoopConnection(LoopRequests):
    """Owns a connection. Only the loop's thread may use it, unless the loop is not running."""

    def __init__(self, loop: AbstractEventLoop, connection: Connection) -> None:
        super().__init__(loop, connection.state.next_request)
        self.connection = connection
        self.pipelined = False  # it may have several requests in flight
        self.stopping = False  # it takes no new requests, and closes after the last reply
        self.failure: UnavailableError | None = None  # for the sent requests, once it is lost
        self.unresponsive = False  # it was lost because the server failed a probe
        self._readiness = connection.readiness
        self._written = 0  # bytes
        self._awaits_space = self._is_shut_down = False
        self._progress = 0.0  # when data last moved, or the first request in flight began
        self._timer: TimerHandle | None = None
        self._monitored = False  # the timer or a probe is running
        self._readiness.add_reader(loop, self._read)

    def _send_first(self) -> None:
        """Send the only request in flight."""
        self._progress = time.monotonic()
        self._flush()
        if not self._monitored:
            self._monitor(self.connection.silence)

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
            if not self.loop.is_closed():
                self._readiness.remove_reader(self.loop)
                self._readiness.remove_writer(self.loop)
            self.connection.close()

    def shut_down(self) -> None:
        """Disconnect. The loop then finds the connection lost. Any thread may call this."""
        self.stopping = self._is_shut_down = True
        with contextlib.suppress(OSError):
            self.connection.socket.shutdown(socket.SHUT_RDWR)

    def _flush(self) -> None:
        self._flush_due = False
        if not self._unsent or self._is_shut_down or not self.connection.open:
            return
        frames = b"".join(self._unsent)
        self._unsent = []
        self._written = self._queued  # if a signal interrupts the write, all may have been sent
        try:
            rest = self.connection.write_now(frames)
            self._written -= len(rest)
            self._unsent = [rest] if rest else []
        except BaseException as error:
            self.shut_down()  # replies and the stop notice may still be readable
            if not isinstance(error, OSError):
                raise
            reraise_interrupt(error)
            self._written -= len(frames)
            return
        if rest and not self._awaits_space:
            self._readiness.add_writer(self.loop, self._flush)
        elif self._awaits_space and not rest:
            self._readiness.remove_writer(self.loop)
        self._awaits_space = bool(rest)

    def _read(self) -> None:
        detect_fork()
        self._progress = time.monotonic()
        answered: list[TaskWait] = []
        try:
            received = self.connection.read_now()
            if not self.connection._buffer:
                received = self._take_results(received, answered)
            for message in self.connection.messages_in(received) if received else ():
                request = self.in_flight.pop(message.request, None)
                if request is None:
                    if self._is_final_notice(message):
                        self._written = 0  # no unanswered request has had an effect
                        raise shutting_down()
                    continue
                if is_stop_notice(message):
                    self.stopping = True
                else:
                    request.kind, request.reply = message.kind, message.payload
                answered.append(request.waiter)
        except BaseException as error:  # after an interrupt, received data may be missing too
            answered += self._lose(unknown_outcome(self.connection, reason(error)))
            self.loop.call_soon(resume_tasks, iter(answered))
            if not isinstance(error, BROKEN):
                raise
            reraise_interrupt(error)
            return
        if self.stopping:
            self.drain()
        resume_tasks(iter(answered))

    def _is_final_notice(self, message: Message) -> bool:
        """Handle a message that answers no request. Raises FrameError unless it is a notice."""
        if message.request:
            raise FrameError(f"protocol error: got a reply to unknown request {message.request}")
        self.stopping = True
        # Another notice may precede the replies to earlier requests that are still running.
        is_proof = is_stop_notice(message) or not self.pipelined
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
        self._timer = self.loop.call_later(seconds, self._check_silence)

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
                self.loop.call_soon_threadsafe(self._end_probe, progress, failure)

    def _end_probe(self, progress: float, failure: UnavailableError | None) -> None:
        if not self.connection.open:
            return
        if failure is None or progress != self._progress or self.connection.has_ended():
            self._monitor(self.connection.silence)
        else:
            self.unresponsive = True
            resume_tasks(iter(self._lose(failure)))
