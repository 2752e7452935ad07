"""The state of a connection with several requests in flight, without I/O.

A request is queued, then in flight, and ends with a reply or a Failure. A driver moves the bytes
and wakes the callers: threads in multiplexer.py, or an event loop in loop_connection.py.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any

from velocity._core.waiting import PipelinedRequest, RequestQueue
from velocity.py.client.connection import Connection, RequestFailed
from velocity.py.client.retry import Failure, Sharing, notice_is_proof
from velocity.py.wire.frames import FrameError, Message
from velocity.py.wire.handshake import is_stop_notice

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop


class Pipeline(RequestQueue):
    """Owns a connection. Once `stopping` is set, no further request leaves the queue."""

    def __init__(
        self, connection: Connection, sharing: Sharing, loop: AbstractEventLoop | None = None
    ) -> None:
        super().__init__(loop, connection.state.next_request)
        self.connection, self.sharing = connection, sharing
        self._cause = ""  # why the connection was lost

    @property
    def is_drained(self) -> bool:
        """Whether the driver must close the connection."""
        return self.stopping and not self.in_flight

    def reply_to(self, request: PipelinedRequest) -> Message:
        """Return the reply to a request that has ended, or raise RequestFailed."""
        if request.reply is None:
            raise RequestFailed(self.connection, request.failure, self._cause)
        return tuple.__new__(Message, (request.id, request.kind, request.reply))

    def feed(self, received: bytes, ended: list[Any]) -> None:
        """Add the waiters of the requests that these bytes end to `ended`. Raises FrameError."""
        if not self.connection._buffer:
            received = self._take_results(received, ended)
        for message in self.connection.messages_in(received) if received else ():
            if (request := self.in_flight.pop(message.request, None)) is not None:
                if is_stop_notice(message):
                    self.stopping, request.failure = True, Failure.NOT_EXECUTED
                else:
                    request.kind, request.reply = message.kind, message.payload
                ended.append(request.waiter)
            elif message.request:
                raise FrameError(f"protocol error: a reply to unknown request {message.request}")
            else:
                self.stopping = True
                if notice_is_proof(self.sharing, is_stop_notice(message)):
                    ended += self.lose(Failure.NOT_EXECUTED, "")

    def lose(self, failure: Failure, cause: str, unsent: int = 0) -> list[Any]:
        """End all requests and return their waiters. The last `unsent` bytes were not written."""
        if self.connection.encrypted:  # the first records of an incomplete write may have arrived
            unsent = min(unsent, 1)
        self.stopping, self._cause = True, self._cause or cause
        lost, self.in_flight = self.in_flight.values(), {}
        for request in lost:
            is_sent = request.end <= self.taken - unsent
            request.failure = failure if is_sent else Failure.NOT_EXECUTED
        return [request.waiter for request in lost] + self._reject_queued()

    def _reject_queued(self) -> list[Any]:
        """End the queued requests and return their waiters. Thread-safe after `lose`."""
        waiters = []
        with suppress(IndexError):
            while request := self.queued.popleft():
                request.failure = Failure.NOT_EXECUTED
                waiters.append(request.waiter)
        return waiters
