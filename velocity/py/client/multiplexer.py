"""Multiplexes the calls of many threads over one connection to a node.

One thread sends all queued requests together, and another receives the replies. Many calls then
share few system calls and context switches, on both sides.
"""

import threading
import time

from velocity._core.engine import detect_fork
from velocity._core.errors import VelocityError
from velocity._core.waiting import Wait, WakeQueue
from velocity.py.client.connection import BROKEN, Connection, RequestFailed, reason
from velocity.py.client.pipeline import Pipeline
from velocity.py.client.pool import Pool
from velocity.py.client.recovery import Recovery
from velocity.py.client.retry import Failure, Sharing
from velocity.py.runtime.forks import reset_on_fork
from velocity.py.runtime.threads import in_greenlet, released_on_fork
from velocity.py.wire.frames import BUFFER_SIZE, CALL, FRAGMENT_SIZE, Message


class ThreadConnection(Pipeline):
    """Drives a pipeline with a sending and a receiving thread."""

    def __init__(self, connection: Connection) -> None:
        super().__init__(connection, Sharing.MULTIPLEXED)
        self._probe_server, connection.probe = connection.probe, self._probe
        self._lock = threading.Lock()  # of those two threads; callers only add to the queue
        self._sender_wakeup = Wait()
        self._callers = WakeQueue(self._sender_wakeup.end)
        self._is_lost = False
        for work in (self._send, self._receive):
            threading.Thread(target=work, name="velocity-client", daemon=True).start()

    def request(self, kind: int, payload: bytes) -> Message:
        """Like Connection.request, for a request that fits in one frame."""
        request = self.begin(kind, payload)
        self._callers.wait(request.waiter, -1)
        return self.reply_to(request)

    def drain(self) -> None:
        """Send no new requests, and close once those in flight are answered."""
        self.stopping = True
        self._sender_wakeup.end()

    def _schedule_flush(self) -> None:
        if self._is_lost:
            self._callers.wake(self._reject_queued())
        elif not self._callers.should_delay(len(self.queued), bool(self.in_flight)):
            self._sender_wakeup.end()

    def _probe(self) -> None:
        """Probe the server after a period without replies, once for all waiting callers."""
        self._callers.wake_next()  # in case a thread died before waking the next one
        if self.in_flight:
            self._probe_server()

    def _send(self) -> None:
        try:
            while not self.is_drained:
                self._sender_wakeup.wait(-1)
                with self._lock:
                    frames = self.take_frames()
                self.connection.write(frames)
        except OSError, VelocityError:
            self.stopping = True
        finally:
            self.connection.shut_down()  # the receiving thread then wakes all callers

    def _receive(self) -> None:
        ended: list[Wait] = []
        failure, cause, is_drained = Failure.DISCONNECTED, "connection lost", False
        try:
            while not is_drained:
                received = self.connection._receive_some(BUFFER_SIZE)
                with self._lock:
                    self.feed(received, ended)
                    is_drained = self.is_drained
                self._callers.wake(ended)
                ended = []
        except RequestFailed as failed:
            failure, cause = failed.failure, str(failed.cause)
        except BROKEN as error:
            cause = reason(error)
        finally:
            with self._lock:
                self.stopping = self._is_lost = True
                ended += self.lose(failure, cause)
            self.connection.shut_down()
            self._callers.wake(ended)
            self._sender_wakeup.end()
            self.connection.close()


class Multiplexer:
    """Routes the concurrent calls of a client over one multiplexed connection."""

    def __init__(self, pool: Pool) -> None:
        self._pool = pool
        self._shared: ThreadConnection | None = None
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
        pool, shared = self._pool, self._shared
        if in_greenlet() or len(payload) > FRAGMENT_SIZE:
            return pool.exchange(CALL, payload, reads)
        if (shared is None or not shared.busy) and self._pooled_call.acquire(blocking=False):
            try:
                return pool.exchange(CALL, payload, reads)
            finally:
                self._pooled_call.release()
        start, recovery = time.monotonic(), None
        while True:
            try:
                if shared := self._current() or self._connect(pool.deadline(recovery)):
                    return pool.check_outage(shared.connection, shared.request(CALL, payload))
                return pool.exchange(CALL, payload, reads, recovery=recovery)
            except RequestFailed as failed:
                recovery = (recovery or Recovery(pool, reads, start)).recover(failed)

    def _current(self) -> ThreadConnection | None:
        detect_fork()
        shared = self._shared
        if shared is not None and shared.connection.text in self._pool.left:
            shared.drain()
        return None if shared is None or shared.stopping else shared

    def _connect(self, end: float) -> ThreadConnection | None:
        """Return the multiplexed connection, or None if the server offers none."""
        with self._lock:
            if not (shared := self._current()) and (connection := self._pool.take_multiplexed(end)):
                self._shared = shared = ThreadConnection(connection)
        if self._pool.closed:  # possibly by a concurrent call
            self.close()
        return shared

    def close(self) -> None:
        detect_fork()  # a child must not shut down its parent's connection
        if self._shared is not None:
            self._shared.drain()
