"""LoopConnection: drives a pipeline from an asyncio event loop. It never connects or resends.

Tasks whose replies arrive together resume in one callback. A future per task would lower a
cluster's write throughput.
"""

from __future__ import annotations

import contextlib
import threading
import time
from typing import TYPE_CHECKING

from velocity._core.engine import detect_fork
from velocity._core.waiting import TaskWait, resume_tasks, wake_tasks
from velocity.py.client.connection import BROKEN, Connection, RequestFailed, reason
from velocity.py.client.pipeline import Pipeline
from velocity.py.client.retry import Failure, Sharing
from velocity.py.client.socket_errors import reraise_unless_broken

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop, TimerHandle


class LoopConnection(Pipeline):
    """Only the loop's thread may use it, unless the loop is not running."""

    def __init__(self, connection: Connection, sharing: Sharing, loop: AbstractEventLoop) -> None:
        super().__init__(connection, sharing, loop)
        connection.state.unblock(connection.native)
        self._readiness = connection.readiness
        self._unsent = b""  # the rest of the frames in flight
        self._is_shut_down = False
        self._progress = 0.0  # when data last moved, or the first request in flight began
        self._timer: TimerHandle | None = None  # set while it or a probe is running
        self._readiness.add_reader(loop, self._read)

    def drain(self) -> None:
        """Send no new requests, and close once those in flight are answered."""
        self.stopping = True
        if self.is_drained:
            self.close()

    def close(self, failure: Failure = Failure.DISCONNECTED, cause: str = "closed") -> None:
        """Close the connection, and end its requests with this failure. Idempotent."""
        ended = self.lose(failure, cause, len(self._unsent))
        if self.connection.open and not self.loop.is_closed():
            if self._timer is not None:
                self._timer.cancel()
            self._readiness.remove_reader(self.loop)
            self._readiness.remove_writer(self.loop)
        self.connection.close()
        wake_tasks(self.loop, ended)

    def shut_down(self) -> None:
        """Disconnect. The loop then finds the connection lost. Any thread may call this."""
        self.stopping = self._is_shut_down = True
        self.connection.shut_down()

    def _schedule_flush(self) -> None:
        """While others are in flight, the requests of one iteration of the loop share a write."""
        if self.in_flight:
            self._flush_due = True
            self.loop.call_soon(self._flush)
        elif self.stopping:
            self.close()
        else:
            self._progress = time.monotonic()
            self._flush()
            if self._timer is None:
                self._monitor(self.connection.silence)

    def _flush(self) -> None:
        self._flush_due = False
        if self._is_shut_down or not self.connection.open:
            return
        # If a signal interrupts the write, everything may have been sent.
        frames, awaited_space, self._unsent = self._unsent, bool(self._unsent), b""
        try:
            if frames := frames + self.take_frames():
                self._unsent = self.connection.write_now(frames)
        except BaseException as error:
            self.shut_down()  # replies and the stop notice may still be readable
            if not isinstance(error, OSError):
                raise
            reraise_unless_broken(error)
            self._unsent = frames
            return
        if self._unsent and not awaited_space:
            self._readiness.add_writer(self.loop, self._flush)
        elif awaited_space and not self._unsent:
            self._readiness.remove_writer(self.loop)

    def _read(self) -> None:
        detect_fork()
        self._progress = time.monotonic()
        ended: list[TaskWait] = []
        try:
            self.feed(self.connection.read_now(), ended)
        except BaseException as error:  # after an interrupt, received data may be missing too
            self.loop.call_soon(resume_tasks, iter(ended))
            self.close(Failure.DISCONNECTED, reason(error))
            if not isinstance(error, BROKEN):
                raise
            reraise_unless_broken(error)
            return
        if self.stopping:
            self.drain()
        resume_tasks(iter(ended))

    def _monitor(self, seconds: float) -> None:
        self._timer = self.loop.call_later(seconds, self._check_silence)

    def _check_silence(self) -> None:
        """Probe a silent server. A reply may take as long as the server is alive."""
        left = self._progress + self.connection.silence - time.monotonic()
        if not self.busy:
            self._timer = None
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
        cause = None
        try:
            self.connection.check_alive()
        except RequestFailed as failed:
            cause = failed.cause
        finally:
            with contextlib.suppress(RuntimeError):  # the loop is closed
                self.loop.call_soon_threadsafe(self._end_probe, progress, cause)

    def _end_probe(self, progress: float, cause: str | None) -> None:
        if not self.connection.open:
            return
        if cause is None or progress != self._progress or self.connection.has_ended():
            self._monitor(self.connection.silence)
        else:
            self.close(Failure.UNRESPONSIVE, cause)
