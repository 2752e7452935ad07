"""How threads and tasks submit writes and read barriers to a node, and wait for the replies."""

from collections.abc import Callable
from typing import Any

from velocity._core.errors import (
    DatabaseClosedError,
    UnavailableError,
    VelocityError,
)
from velocity._core.limits import check as check_limits
from velocity._core.waiting import PendingRequest, Wait, steady_clock
from velocity.py.cluster.node.proposals import ProposalQueue
from velocity.py.cluster.node.readers import ReadQueue
from velocity.py.cluster.node.replies import ClientRequest
from velocity.py.cluster.node.request_scope import current
from velocity.py.cluster.node.status import NodeStatus
from velocity.py.cluster.raft.messages import Kind
from velocity.py.cluster.raft.syncobj import ENTRY_MAX
from velocity.py.cluster.state.replica import Failure, Reply
from velocity.py.rpc.deadline import bounded, bounded_by_client, current_caller
from velocity.py.wire.errors import OUTCOME_TEXT

CALL_MAX = ENTRY_MAX - (64 << 10)  # bytes


class NodeCalls(NodeStatus):
    """The methods of Node that use its queues of writes and reads."""

    # Whether this node is known to have every acknowledged write, so a read needs no barrier.
    can_read_locally: Callable[[], bool]
    _task_calls: dict[Any, list[PendingRequest]]  # by queue and event loop

    def write(
        self, payload: bytes, timeout: float, meanwhile: Callable[[], None] | None = None
    ) -> Reply:
        """Replicate a call through the log, and return its result or raise its error.

        `payload` has at most CALL_MAX bytes. Raises UnavailableError. Once it is proposed, the
        call's own timeout applies only while there is no leader. This thread calls `meanwhile`,
        which must not raise, before it waits, so that a write of that function shares the entry.
        """
        timeout = bounded_by_client(timeout)
        call = ClientRequest(payload, None, Wait(gone=bool(meanwhile)), steady_clock() + timeout)
        call.caller = current_caller()
        self.submit(self.writes, call)
        if meanwhile is not None:
            meanwhile()
        self.writes.wake_if_due()
        reply = _wait_for(call, self.writes, timeout)
        if current.scope is not None:
            current.scope.has_written = True
            current.scope.synced = self  # the entry follows all that were committed before
        return reply

    def read_barrier(self, timeout: float, document: Any = None) -> None:
        """Wait until this node has applied every write acknowledged before this call.

        With `document`, only writes to that document are waited for. Raises UnavailableError.
        """
        if not self.can_read_locally():
            self._wait_for_barrier(document, bounded(timeout))

    def before_read(self, timeout: float, document: Any = None) -> None:
        """Like `read_barrier`, but wait at most once in a RequestScope."""
        scope = current.scope
        if scope is None:
            self.read_barrier(timeout, document)
        elif scope.synced is self:
            self.check_serving()
        else:
            if self.leader is None:  # otherwise each queued request would wait in its turn
                timeout = max(0.0, scope.arrived + timeout - steady_clock())
            self.read_barrier(timeout)
            scope.synced = self

    def await_acks(self, count: int, timeout: float) -> None:
        """Wait until `count` nodes have persisted the entries that this node has applied.

        Raises UnavailableError.
        """
        try:
            self._wait_for_barrier(count, timeout)
        except UnavailableError:
            if self.failure or self.left or not self._serving:
                raise
            raise UnavailableError(
                f"node {self.name!r}: the write is committed on a majority, but fewer than "
                f"quorum_size={count} nodes acknowledged it in "
                f"time{self.transport.describe_errors()}. Restore the missing nodes, or lower "
                "quorum_size with `velocity cluster settings`",
                "unknown",
                ticket=self.writes.ticket(),
            ) from None

    def _wait_for_barrier(self, key: Any, timeout: float) -> None:
        call = ClientRequest(key, None, Wait())
        call.caller = current_caller()
        self.submit(self.reads, call)
        self._driver_wakeup.end()
        _wait_for(call, self.reads, timeout)

    def submit(self, queue: ProposalQueue | ReadQueue, *calls: PendingRequest) -> None:
        """Queue writes or reads.

        The caller must then wake the driver or call `drive_if_pending`.
        """
        queue.waiting.extend(calls)
        # A later stop fails the calls itself.
        if self.left or not self._serving or self._stopped is not None:
            queue.fail(calls)

    def submit_soon(self, queue: ProposalQueue | ReadQueue, call: PendingRequest) -> None:
        """Submit a task's call in the next iteration of its event loop.

        All tasks that run in the current iteration then share one entry or one read barrier.
        """
        calls = self._task_calls.get((queue, call.origin))
        if calls is None:
            calls = self._task_calls[queue, call.origin] = []
            call.origin.call_soon(self._submit_all, queue, call.origin)
        calls.append(call)

    def _submit_all(self, queue: ProposalQueue | ReadQueue, loop: Any) -> None:
        self.submit(queue, *self._task_calls.pop((queue, loop)))
        if self.reads.waiting or self.writes.is_due():
            self._driver_wakeup.end()

    def drive_if_pending(self) -> None:
        if self.reads.waiting or self.writes.is_due():
            self._drive(wait=False, full_tick=False)

    def _recall(self) -> None:
        self.transport.discard_queued(Kind.PROPOSE)

    def _error_for(self, outcome: str) -> VelocityError:
        """Return the error for a call that failed with this outcome."""
        if self._stopped is not None and not (self.left or self.failure):
            effect = OUTCOME_TEXT[outcome] if outcome == "unknown" else None
            return DatabaseClosedError(self._stopped, effect=effect, ticket=self.writes.ticket())
        return self.unavailable(outcome)

    def _fail_pending(self) -> None:
        """Fail every call that is waiting for a reply."""
        for queue in (self.writes, self.reads):
            queue.fail(queue.calls())


def _wait_for(call: PendingRequest, queue: ProposalQueue | ReadQueue, timeout: float) -> Reply:
    """Wait for the reply to a thread's call, and return or raise it."""
    try:
        queue.waiters.wait(call.request, timeout)
    finally:
        if not call.answered:  # after the timeout, or an exception from a signal handler
            queue.fail([call])
    if type(call.reply) is Failure:
        if getattr(call.reply.error, "outcome", None) == "not-applied":
            check_limits()  # the call's own timeout has its own error
        raise call.reply.error
    return call.reply
