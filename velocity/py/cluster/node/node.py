"""A cluster node: a driver runs Raft, and other threads submit calls and wait for replies."""

from __future__ import annotations

import logging
import os
import random
import shutil
import threading
import time
from collections import deque
from collections.abc import Callable
from typing import Any

from velocity._core.errors import DatabaseClosedError, UnavailableError, VelocityError
from velocity._core.waiting import Call, Wait, steady_clock
from velocity.py.api.methods import METHODS
from velocity.py.cluster.node.log_store import EngineLogStore
from velocity.py.cluster.node.peers import Peers
from velocity.py.cluster.node.proposals import RETRY_INTERVAL, ProposalQueue
from velocity.py.cluster.node.readers import ReadQueue
from velocity.py.cluster.node.transport import Transport
from velocity.py.cluster.raft.consensus import ENTRY_MAX, Consensus
from velocity.py.cluster.raft.log import RaftLog
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.versions import check_version, supported_versions
from velocity.py.cluster.state.machine import DocumentStateMachine
from velocity.py.cluster.state.replica import Failure, Reply
from velocity.py.config.cluster import ClusterConfig
from velocity.py.wire.errors import OUTCOME_TEXT
from velocity.py.wire.frames import FrameError
from velocity.py.wire.values import encoded

logger = logging.getLogger("velocity")

TICK_INTERVAL = 0.01  # maximum seconds between ticks, unless the node is idle
TIMEOUT_CHECK_INTERVAL = 0.05  # seconds between two checks for expired calls
RETAINED_ENTRIES = 10_000  # kept after log compaction, for lagging followers
RETAINED_BYTES = 64 << 20  # limit on their size, since they are also in memory
CALL_MAX = ENTRY_MAX - (64 << 10)  # bytes
EXPIRE = encoded({"method": METHODS["expire"].wire, "args": []})


class NodeFailedError(UnavailableError, DatabaseClosedError):
    """The node has stopped after a local failure, such as a full disk. Others may continue."""


class Node:
    def __init__(
        self, cluster: ClusterConfig, data_dir: str, voters: int, settings: dict[str, Any]
    ) -> None:
        """Start a node.

        `voters` is the maximum number of voters. `settings` are Config arguments for the replicated
        engines.
        """
        self.name = cluster.node_id
        empty = Members(version=supported_versions()[0])
        initial = empty._replace(voters=cluster.names[:voters], learners=cluster.names[voters:])
        members, start = (initial, 1) if cluster.join is None else (empty, 0)
        self._driver_wakeup, self._helper_wakeup = Wait(), Wait()
        self.writes = ProposalQueue(self._driver_wakeup.end, self._error_for)
        self.reads = ReadQueue(self._helper_wakeup.end, self._error_for)
        self._inbox: deque[tuple[Callable[..., Any], tuple[Any, ...]]] = deque()
        self._task_writes: dict[Any, list[Call]] = {}  # by event loop
        self._drive_lock = threading.RLock()  # held by the thread that is driving Raft
        self._work_pending = False  # work has arrived since the current step began
        self._last_tick = 0.0
        self._idle = False  # only heartbeats are due
        self._stopped: str | None = None  # the reason
        self.failure: str | None = None  # the reason, if the stop was not requested
        self.on_failure: Callable[[], object] = int  # called after such a stop
        self._members_changed = threading.Condition()
        self._known_members: tuple[Members, Members] | None = None  # latest and committed
        # The entries and bytes that remained after the last log compaction.
        self._retained = RETAINED_ENTRIES, RETAINED_BYTES
        self.divergence: str | None = None  # why the replica cannot be trusted
        self.left = False  # this node has been removed from the cluster
        self._directories = [
            os.path.join(data_dir, directory) for directory in ("journal", "replicated", "eventual")
        ]
        self._log_store = EngineLogStore(self._directories[0], self.name, members, start)
        try:
            log = RaftLog(self._log_store)
            check_version(log.latest_members()[1].version)
            self.state = DocumentStateMachine(
                data_dir, settings, self.name, members, start, self.writes.on_applied
            )
        except BaseException:
            self._log_store.close()
            raise
        self.replica = self.state.replica
        self.peers = Peers(
            cluster, self._log_store.number, lambda: self.replica.members, steady_clock
        )
        self.transport = Transport(
            self.name,
            cluster.tls,
            self.peers.hello,
            self.peers.negotiate_version,
            on_removed=lambda: self._enqueue(self._on_removed),
        )
        self._consensus = Consensus(
            self.name,
            log,
            self.state,
            self.transport.send,
            steady_clock,
            random.Random(),
            max_voters=voters,
        )
        self._consensus.membership.node_info[self.name] = self.peers.info
        # Whether this node is known to have every acknowledged write, so a read needs no barrier.
        self.can_read_locally: Callable[[], bool] = self._consensus.read_index.can_read_locally
        self.joined = bool(self.members.all)
        self._threads = [
            threading.Thread(target=self._run_driver, name="velocity-node", daemon=True),
            threading.Thread(target=self._run_helper, name="velocity-helper", daemon=True),
        ]
        for thread in self._threads:
            thread.start()

    def close(self) -> None:
        """Stop the node without leaving the cluster. Idempotent."""
        self._stop("the database is closed")
        for thread in self._threads:
            if thread is not threading.current_thread():
                thread.join()
        with self._drive_lock:
            pass  # wait for a step that another thread may have just begun
        self.transport.close()
        self.state.close()
        self._log_store.close()
        if not self.joined:  # the cluster does not know this node: restore the directory
            for directory in self._directories:
                shutil.rmtree(directory, ignore_errors=True)

    # --- called by other threads ---

    def accept_peer(self, hello: dict[str, Any]) -> int:
        """Check a peer's handshake, record its info, and return the protocol version to use.

        Raises PeerRejectedError.
        """
        version = self.peers.accept_peer(self.members, hello)
        node_info = self._consensus.membership.node_info
        self._enqueue(node_info.__setitem__, hello["from"], hello["about"])
        self._enqueue(self._update_peers)
        return version

    def add_addresses(self, addresses: dict[str, str]) -> None:
        """Record the addresses of the members, on a node that has no configuration yet."""
        self.peers.add_addresses(addresses)
        self._enqueue(self._update_peers)

    def receive(self, peer: str, message: dict[str, Any]) -> None:
        if peer in self.replica.members.left:
            # The peer reconnects, and learns of its removal in the handshake.
            raise FrameError(f"node {peer!r} has left the cluster")
        self.peers.record_message(peer, message.get("time"))
        if message["type"] != "alive" and self._stopped is None:
            self._inbox.append((self._consensus.receive, (peer, message)))
            if not self._can_wait(message):
                self._drive(wait=False, full_tick=message["type"] != "append_entries")

    def _can_wait(self, message: dict[str, Any]) -> bool:
        """Whether a message can wait for the next tick: it acknowledges only committed entries."""
        return bool(
            message["type"] == "next_node_idx"
            and message["success"]
            and message["next_node_idx"] <= self._consensus.raftCommitIndex + 1
            and not (self._consensus.read_index.rounds or self._consensus.ack_wait.pending)
        )

    @property
    def leader(self) -> str | None:
        return None if self.failure else self._consensus.election.leader()

    @property
    def term(self) -> int:
        """The current Raft term."""
        return int(self._consensus.raftCurrentTerm)

    @property
    def members(self) -> Members:
        """The latest configuration, which may not be committed yet."""
        return self._consensus.log.latest_members()[1]

    def now(self) -> int:
        """Return the cluster's time in ns since 1970."""
        return time.time_ns()

    def check_serving(self) -> None:
        """Raise UnavailableError if this node must not serve replicated data."""
        if self.left or self.divergence:
            raise self.unavailable("not-applied")

    def lags(self) -> dict[str, float]:
        """Return the lag in seconds of every other member on the leader, else of this node."""
        return self._consensus.membership.lags()

    def lag(self) -> float:
        """Return the replication lag of this node in seconds."""
        return self._consensus.lag.seconds()

    def progress(self) -> Any:
        """Return a value that changes whenever an entry is applied or a snapshot chunk arrives."""
        _, chunks = self._consensus.snapshots.incoming
        return self.replica.applied, len(chunks or ())

    def change_membership(
        self, action: str, name: str, info: dict[str, Any], timeout: float
    ) -> None:
        """Add or remove a member, and wait until the change is applied. Raises UnavailableError."""
        deadline = steady_clock() + timeout
        while (name in self.replica.members.all) != (action == "add"):
            if action == "remove" and name == self.name and self.left:
                return
            self._check_running()
            if steady_clock() > deadline:
                raise self.unavailable("unknown")
            self._enqueue(self._consensus.membership.request_change, action, name, info)
            with self._members_changed:
                self._members_changed.wait(RETRY_INTERVAL / 5)

    def write(self, payload: bytes, timeout: float) -> Reply:
        """Replicate a call through the log, and return its result or raise its error.

        `payload` has at most CALL_MAX bytes. Raises UnavailableError.
        """
        call = Call(payload, None, Wait())
        self.submit(self.writes, call)
        self.writes.wake_if_due()
        return _wait_for(call, self.writes, timeout)

    def write_soon(self, call: Call) -> None:
        """Submit a task's write in the next iteration of its event loop.

        The writes of all tasks that run in the current iteration then share one entry.
        """
        calls = self._task_writes.get(call.origin)
        if calls is None:
            calls = self._task_writes[call.origin] = []
            call.origin.call_soon(self._write_all, call.origin)
        calls.append(call)

    def _write_all(self, loop: Any) -> None:
        self.submit(self.writes, *self._task_writes.pop(loop))
        self.writes.wake_if_due()

    def submit(self, queue: ProposalQueue | ReadQueue, *calls: Call) -> None:
        """Queue writes or reads.

        The caller must then wake the driver or call `drive_if_pending`.
        """
        queue.waiting.extend(calls)
        if self.left or self._stopped is not None:  # a later stop fails the calls itself
            queue.fail(calls)

    def drive_if_pending(self) -> None:
        if self.reads.waiting or self.writes.is_due():
            self._drive(wait=False)

    def _error_for(self, outcome: str) -> VelocityError:
        """Return the error for a call that failed with this outcome."""
        if self._stopped is not None and not (self.left or self.failure):
            in_flight = f". {OUTCOME_TEXT[outcome]}" if outcome == "unknown" else ""
            return DatabaseClosedError(self._stopped + in_flight)
        return self.unavailable(outcome)

    def read_barrier(self, timeout: float, document: Any = None) -> None:
        """Wait until this node has applied every write acknowledged before this call.

        With `document`, only writes to that document are waited for. Raises UnavailableError.
        """
        if not self.can_read_locally():
            self._wait_for_barrier(document, timeout)

    def await_acks(self, count: int, timeout: float) -> None:
        """Wait until `count` nodes have persisted the entries that this node has applied.

        Raises UnavailableError.
        """
        try:
            self._wait_for_barrier(count, timeout)
        except UnavailableError:
            raise UnavailableError(
                f"node {self.name!r}: the write is committed on a majority, but fewer than "
                f"quorum_size={count} nodes acknowledged it in "
                f"time{self.transport.describe_errors()}. Restore the missing nodes, or lower "
                "quorum_size",
                "unknown",
            ) from None

    def _wait_for_barrier(self, key: Any, timeout: float) -> None:
        call = Call(key, None, Wait())
        self.submit(self.reads, call)
        self._driver_wakeup.end()
        _wait_for(call, self.reads, timeout)

    def _enqueue(self, call: Callable[..., Any], *values: Any) -> None:
        self._inbox.append((call, values))
        self._driver_wakeup.end()

    def _check_running(self) -> None:
        if self._stopped is not None:
            raise DatabaseClosedError(self._stopped)

    def unavailable(self, outcome: str) -> UnavailableError:
        """Return the error for a call that the cluster could not complete."""
        kind = NodeFailedError if self.failure else UnavailableError
        return kind(f"{self.describe_outage()}. {OUTCOME_TEXT[outcome]}", outcome)

    def describe_outage(self) -> str:
        """Return why this node cannot complete calls, and the remedy."""
        if self.failure:
            return self.failure
        if self.left:
            return f"node {self.name!r} has left its cluster. Connect to a current member"
        leader, voters = self.leader, ", ".join(self.members.voters) or "not known yet"
        reason = f"no reply from the leader {leader!r}" if leader else "the cluster has no leader"
        return (
            f"node {self.name!r}: {reason}{self.transport.describe_errors()}. A majority of the "
            f"voters ({voters}) must be running and able to reach each other"
        )

    # --- driving Raft: on the driver thread, or on a thread that delivers a message ---

    def _run_driver(self) -> None:
        while self._stopped is None:
            interval = self._consensus.timing.heartbeat if self._idle else TICK_INTERVAL
            if (
                self._driver_wakeup.wait(interval)
                or steady_clock() > self._last_tick + TICK_INTERVAL / 2
            ):
                self._drive(wait=True)

    def _run_helper(self) -> None:
        """Serve reads and enforce deadlines for tasks and clients, which have no waiting thread.

        This continues while the driver is blocked on the disk.
        """
        last_check = 0.0
        while self._stopped is None:
            self._helper_wakeup.wait(TIMEOUT_CHECK_INTERVAL)
            self.reads.serve()
            if (now := steady_clock()) >= last_check + TIMEOUT_CHECK_INTERVAL:
                last_check = now
                for queue in (self.writes, self.reads):
                    queue.line.wake_next()  # in case a thread died before waking the next one
                    queue.fail([c for c in queue.calls() if c.deadline < now and not c.answered])
        if self.failure:
            self.transport.close()  # so that the peers consider this node dead
            self.on_failure()

    def _drive(self, wait: bool, full_tick: bool = True) -> None:
        """Run one step of Raft.

        Without `wait`, the work is left to the driver if another thread holds the lock. Without
        `full_tick`, and if no local call is waiting, entries are only persisted and acknowledged.
        The next tick applies them together.
        """
        self._work_pending = True
        if self._drive_lock.acquire(blocking=wait):
            try:
                self._step(full_tick)
                calls = self.writes.busy or self.reads.busy
                was_idle, self._idle = self._idle, not calls and self._consensus.is_idle()
            finally:
                self._drive_lock.release()
            if self._work_pending or (was_idle and not self._idle):
                self._driver_wakeup.end()

    def _step(self, full_tick: bool) -> None:
        self._work_pending = False
        if self._stopped is not None:
            return
        try:
            for _ in range(len(self._inbox)):
                call, values = self._inbox.popleft()
                call(*values)
            if self.left:
                return
            if not (full_tick or self.writes.busy or self.reads.busy):
                self._consensus.persist()
                return
            self._last_tick = steady_clock()
            self.reads.request_barriers(self._consensus)
            if not self.writes.waiting and self.replica.has_expired() and self._consensus.is_leader:
                self.writes.waiting.append(Call(EXPIRE, None, Wait(gone=True)))
            for _ in range(2):  # applied entries free slots for more proposals
                self.writes.propose(self._consensus, self.replica)
                self._consensus.tick()
                if not self.writes.is_due():
                    break
            if (self.members, self.replica.members) != self._known_members:
                self._update_peers()
            self._compact_log()
        except Exception as error:
            logger.exception("node %s is stopping because of an error", self.name)
            self.failure = (
                f"node {self.name!r} has stopped: {error}. Fix the cause and restart the node"
            )
            self._stop(self.failure)

    def _compact_log(self) -> None:
        """Compact the log each time it has grown by the retained amount."""
        log, (count, size) = self._consensus.log, self._retained
        if len(log.entries) > count + RETAINED_ENTRIES or log.size > size + RETAINED_BYTES:
            self._consensus.compact(min(RETAINED_ENTRIES, log.count_within(RETAINED_BYTES)))
            self._retained = max(len(log.entries), RETAINED_ENTRIES), max(log.size, RETAINED_BYTES)

    def _update_peers(self) -> None:
        """Connect to the current members, and wake the threads that wait for a change."""
        self._known_members = self.members, self.replica.members
        self.transport.set_peers({} if self.left else self.peers.addresses(self.members))
        with self._members_changed:
            self._members_changed.notify_all()

    def _on_removed(self) -> None:
        """Handle the removal of this node from the cluster."""
        if self.left:
            return
        logger.warning(
            "node %s has left its cluster and no longer serves replicated collections", self.name
        )
        self._consensus.read_index.revoke_lease()
        self._log_store.mark_left()
        self.left = True
        self._update_peers()
        self._fail_pending()

    def _stop(self, reason: str) -> None:
        self._stopped = self._stopped or reason
        self._driver_wakeup.end()
        self._helper_wakeup.end()
        self._fail_pending()

    def _fail_pending(self) -> None:
        """Fail every call that is waiting for a reply."""
        for queue in (self.writes, self.reads):
            queue.fail(queue.calls())


def _wait_for(call: Call, queue: ProposalQueue | ReadQueue, timeout: float) -> Reply:
    """Wait for the reply to a thread's call, and return or raise it."""
    if not queue.line.wait(call.request, timeout):
        queue.fail([call])
    if type(call.reply) is Failure:
        raise call.reply.error
    return call.reply
