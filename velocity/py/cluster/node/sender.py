"""The thread that proposes this node's writes to eventual collections to the Raft log."""

import threading
import time
from contextlib import ExitStack

from velocity._core.errors import (
    DatabaseClosedError,
    HistoryLostError,
    NotFoundError,
    StorageError,
    UnavailableError,
)
from velocity.py.cluster.node.admission import admitted_merge
from velocity.py.cluster.node.lifecycle import ManagedNode
from velocity.py.cluster.state.chunks import split_call
from velocity.py.cluster.state.outbox import Outbox

PERIOD = 0.02  # minimum seconds between two polls for new writes
PERIOD_MAX = 0.25  # maximum seconds that a poll waits for a write
PROPOSAL_TIMEOUT = 5.0  # seconds until a call is proposed again
FULL_DELAY = 1.0  # seconds until writes that did not fit on all nodes are packed again
GC_INTERVAL = 1.0  # seconds between two garbage collections of clock records


class Sender:
    def __init__(self, node: ManagedNode) -> None:
        self._node, self._outbox = node, Outbox(node.state.merger)
        self._stopping = threading.Event()
        self._last_gc = 0.0
        self._thread = threading.Thread(target=self._run, name="velocity-sender", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Request a stop. Unsent writes are sent after the node restarts."""
        self._stopping.set()

    def join(self) -> None:
        """Wait for the thread to exit. The node must have stopped."""
        self._thread.join()

    def _run(self) -> None:
        try:
            while not self._stopping.wait(PERIOD):
                try:
                    self._poll()
                except NotFoundError, HistoryLostError:  # concurrently dropped or compacted
                    self._outbox = Outbox(self._node.state.merger)
        except DatabaseClosedError:
            pass  # the node has stopped and reports the reason itself
        except Exception as error:
            self._node.report_error(error)  # after a full disk, a new sender starts

    def _poll(self) -> None:
        self._outbox.wait(PERIOD_MAX)
        if self._node.leader is not None:
            self._send()
            while self._outbox.has_more() and not self._stopping.is_set():
                self._send()
        if time.monotonic() > self._last_gc + GC_INTERVAL:
            self._node.state.merger.collect_garbage(self._node.state.members.all)
            self._last_gc = time.monotonic()

    def _send(self) -> None:
        call = self._node.state.pack_local_writes(self._outbox.pack)
        if call is None:
            return
        with ExitStack() as stack:
            try:
                stack.enter_context(admitted_merge(self._node, call))
            except StorageError, UnavailableError:
                self._outbox = Outbox(self._node.state.merger)  # deletes may supersede the writes
                self._stopping.wait(FULL_DELAY)
                return
            if all(map(self._write, split_call(call, self._node.name))):
                self._outbox.mark_sent()

    def _write(self, call: bytes) -> bool:
        """Replicate a call, retrying until it is applied. Returns False if stopped first."""
        while not self._stopping.is_set():
            try:
                self._node.write(call, PROPOSAL_TIMEOUT)
                return True
            except DatabaseClosedError:
                raise
            except UnavailableError:  # merges are idempotent
                self._stopping.wait(PERIOD_MAX)  # a diverged node fails the call at once
        return False
