"""A cluster node: a driver runs Raft, and other threads submit calls and wait for replies."""

from __future__ import annotations

import contextlib
import logging
import math
import os
import random
import shutil
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from velocity._core.engine import take_unpaid_delay, unthrottled
from velocity._core.errors import (
    ConfigError,
    DatabaseClosedError,
    UnavailableError,
    VelocityError,
    database_closed,
)
from velocity._core.limits import check as check_limits
from velocity._core.loggers import logger
from velocity._core.waiting import PendingRequest, Wait, steady_clock
from velocity.py.cluster.node.clock import ClusterClock
from velocity.py.cluster.node.driver import Driver
from velocity.py.cluster.node.identity import Identity
from velocity.py.cluster.node.leaderless import Leaderless
from velocity.py.cluster.node.listeners import Listeners
from velocity.py.cluster.node.log_store import EngineLogStore
from velocity.py.cluster.node.peers import Peers
from velocity.py.cluster.node.proposals import EXPIRE, RETRY_INTERVAL, ProposalQueue
from velocity.py.cluster.node.readers import ReadQueue
from velocity.py.cluster.node.replies import ClientRequest
from velocity.py.cluster.node.request_scope import current
from velocity.py.cluster.node.space import ClusterSpace
from velocity.py.cluster.node.transport import Grants, PeerRejectedError, Transport
from velocity.py.cluster.raft import capabilities
from velocity.py.cluster.raft.consensus import STEP_KINDS, Consensus
from velocity.py.cluster.raft.entries import CallBatch, unpack, with_time
from velocity.py.cluster.raft.log import RaftLog
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.messages import Kind, Message
from velocity.py.cluster.raft.settings import Settings
from velocity.py.cluster.raft.syncobj import ENTRY_MAX
from velocity.py.cluster.raft.timing import timing_for
from velocity.py.cluster.raft.versions import check_version, supported_versions
from velocity.py.cluster.state.machine import DocumentStateMachine
from velocity.py.cluster.state.replica import Failure, Reply
from velocity.py.config.cluster import ClusterConfig, holder_of
from velocity.py.platform.cgroup import budget
from velocity.py.rpc.deadline import bounded, bounded_by_client, current_caller
from velocity.py.runtime.threads import no_op
from velocity.py.values.clock import commit_time
from velocity.py.wire.errors import OUTCOME_TEXT
from velocity.py.wire.frames import FrameError

TIMEOUT_CHECK_INTERVAL = 0.05  # seconds between two checks for expired calls
RETAINED_ENTRIES = 10_000  # kept after log compaction, for lagging followers
RETAINED_BYTES = budget(64 << 20, 32)  # limit on their size, since they are also in memory
# The most that the log retains for a follower that is catching up from a snapshot.
CATCH_UP_ENTRIES, CATCH_UP_BYTES = budget(1_000_000, 4096), budget(1 << 30, 8)
COMPACTION_RETRY = 1.0  # seconds between two log compactions while entries must be retained
CLOCK_INTERVAL = 0.25  # seconds between two updates of the cluster's time
CALL_MAX = ENTRY_MAX - (64 << 10)  # bytes


class NodeFailedError(UnavailableError, DatabaseClosedError):
    """The node has stopped after a local failure, such as a full disk. Others may continue."""


class Node(Driver):
    space: ClusterSpace  # disk.py maintains it

    def __init__(
        self, cluster: ClusterConfig, data_dir: str, shared: Settings, settings: dict[str, Any]
    ) -> None:
        """Start a node.

        `shared` are its values of the cluster's settings. `settings` are Config arguments for the
        replicated engines.
        """
        super().__init__()
        self.grants: Grants = lambda: None  # the backend sets it
        self.name, voters = cluster.node_id, shared["replication_factor"]
        empty = Members(version=supported_versions()[0])
        initial = empty._replace(voters=cluster.names[:voters], learners=cluster.names[voters:])
        members, start = (initial, 1) if cluster.join is None else (empty, 0)
        self._helper_wakeup, self._stopping = Wait(), threading.Event()
        self._upkeep_due = threading.Event()
        self.writes = ProposalQueue(self._driver_wakeup.end, self._error_for, self._recall)
        self.reads = ReadQueue(self._helper_wakeup.end, self._error_for)
        self.listeners = Listeners()
        self._task_calls: dict[Any, list[PendingRequest]] = {}  # by queue and event loop
        self.failure: str | None = None  # the reason, if the stop was not requested
        self.on_failure: Callable[[], object] = no_op  # called after such a stop
        self._members_changed = threading.Condition()
        self._known_members: tuple[Members, Members] | None = None  # latest and committed
        self._next_compaction = 0.0
        self._logged_term = 0  # the last term whose leader was logged
        self._mismatched: list[str] = []  # the peers in the last warning about checksums
        self._was_serving = True  # in the last tick
        self._logged_divergence: str | None = None
        self.left = False  # this node has been removed from the cluster
        self._directories = [
            os.path.join(data_dir, directory) for directory in ("journal", "replicated", "eventual")
        ]
        self._log_store = EngineLogStore(self._directories[0], self.name, members, start)
        try:
            log = RaftLog(self._log_store)
            check_version(log.latest_members()[1].version)
            if log.first_index <= 1:  # the directory, not the settings, says how the node began
                members, start = log.members_at(log.first_index), log.first_index
            self.state = DocumentStateMachine(
                data_dir, settings, self.name, members, start, self._on_applied
            )
        except BaseException:
            self._log_store.close()
            raise
        self.replica = self.state.replica
        self._start(cluster, log, shared)

    def _start(self, cluster: ClusterConfig, log: RaftLog, shared: Settings) -> None:
        self._clock = ClusterClock(self.name, self._last_stamp)
        self.peers = Peers(
            cluster,
            shared,
            self._log_store.number,
            lambda: self.replica.members,
            lambda: self.replica.applied[0],
            steady_clock,
        )
        self.transport = Transport(
            self.name,
            cluster.tls,
            self._hello,
            self.peers.negotiate_version,
            on_refused=lambda answer: self._enqueue(self._on_refused, answer),
            grants=lambda: self.grants(),
            holder=holder_of(cluster),
        )
        self._consensus = Consensus(
            self.name,
            log,
            self.state,
            self.transport.send,
            steady_clock,
            random.Random(),
            timing_for(cluster.election_timeout),
            max_voters=shared["replication_factor"],
            stamp=lambda data, remaining: with_time(data, commit_time(self.now()), remaining),
        )
        self._consensus.has_listeners = self.listeners.exist
        self._leaderless = Leaderless(self._consensus, self.peers.may_be_running)
        self.checksums = self._consensus.checksums
        self._consensus.membership.node_info[self.name] = self.peers.info
        # Whether this node is known to have every acknowledged write, so a read needs no barrier.
        self.can_read_locally: Callable[[], bool] = self._consensus.read_index.can_read_locally
        self.identity = Identity(
            self._consensus, self._log_store, lambda: self.replica.members, self.transport.objects
        )
        self.joined = bool(self.members.all)
        self._update_serving()
        self._update_clock()
        self._consensus.lag.start_behind(self.replica.age(self.now()))
        self._start_threads(self._run_helper)
        self._driver_wakeup.end()

    def start_thread(self, name: str, target: Callable[[], None]) -> None:
        """Run a function that returns when the node stops. `close` waits for it."""
        self._threads.append(threading.Thread(target=target, name=f"velocity-{name}", daemon=True))
        self._threads[-1].start()

    def wait_for_stop(self, seconds: float) -> bool:
        """Return whether the node has stopped within this time."""
        return self._stopping.wait(seconds)

    def wait_for_upkeep(self) -> None:
        """Wait until steps without a caller may be due (upkeep.py), or the node stops."""
        self._upkeep_due.wait()
        self._upkeep_due.clear()

    def has_abandoned_fills(self) -> bool:
        """Whether this node leads, and a fill may be pending whose steps have ceased."""
        due_at = self.replica.steps.fills_due_at
        return due_at is not None and self._consensus.is_leader and steady_clock() > due_at

    def fail(self, error: ConfigError) -> None:
        """Stop the node because it cannot be a member of its cluster."""
        if self._stopped is None:
            self.failure = f"node {self.name!r} has stopped: {error}"
            logger.error("%s", self.failure)
            self._stop(self.failure)

    def share_commit_index(self) -> None:
        """Before a shutdown, send or fetch the commit index, which no heartbeat may bring later."""
        consensus = self._consensus
        if consensus.is_leader:
            self._enqueue(consensus.fanout.send_soon)
            self._drive(wait=True)
        elif consensus.commit_index < consensus.log.last_index:
            with contextlib.suppress(VelocityError):
                self._wait_for_barrier(None, 2 * consensus.timing.heartbeat)

    def close(self) -> None:
        """Stop the node without leaving the cluster. Idempotent."""
        self._stop(database_closed().problem)
        self._join_threads()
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
        version = self.peers.check_hello(hello)
        with self._drive_lock:
            try:
                if self._stopped is None:
                    unthrottled(self._admit, hello)
            except PeerRejectedError:
                raise
            except ConfigError as error:
                self.fail(error)
            except (OSError, VelocityError) as error:  # from the disk
                self._on_error(error)
        if self._stopped is not None:
            raise PeerRejectedError(self._stopped)
        wall, agreed = hello.get("time"), hello.get("cluster_time")
        if type(wall) is int:  # older releases send neither
            self._clock.record(hello["from"], wall, agreed if type(agreed) is int else None)
            self._update_clock()
        return version

    def _admit(self, hello: dict[str, Any]) -> None:
        name = hello["from"]
        self.identity.on_dialed(hello)
        self.peers.check_member(self.members, hello, self.identity.joining)
        self.identity.check_peer(name, hello)
        self.peers.record_handshake(hello)
        self._consensus.membership.node_info[name] = hello["about"]
        self._consensus.forget_progress(name)
        self._enqueue(self._update_peers)

    def _hello(self, peer: str) -> dict[str, Any]:
        times = {"time": time.time_ns(), "cluster_time": self._clock.agreed_time()}
        return {**self.peers.hello(peer), **self.identity.hello(), **times}

    def add_addresses(self, addresses: dict[str, str], configured: bool = False) -> None:
        """Record addresses of members: from another member, or `configured` on this node."""
        self.peers.add_addresses(addresses, configured)
        self._enqueue(self._update_peers)

    def receive(self, hello: dict[str, Any], message: Message) -> None:
        """Handle a message on the connection that began with `hello`."""
        peer = hello["from"]
        if not self.peers.is_current(hello):
            # The peer reconnects, and learns the reason in the handshake.
            raise FrameError(f"node {peer!r} has reconnected, was replaced or has left the cluster")
        wall = message.get("time")
        self.peers.record_message(peer, wall)
        if wall is not None:  # a plain keepalive
            self._clock.record(peer, wall)
        elif self._stopped is None:
            self._inbox.append((self._deliver, (hello, message, steady_clock())))
            if not self._can_wait(message):
                self._drive(wait=False, full_tick=message["type"] not in STEP_KINDS)

    def _deliver(self, hello: dict[str, Any], message: Message, arrived_at: float) -> None:
        if self.peers.is_current(hello):  # which may have changed while the message was queued
            self._consensus.receive(hello["from"], message, arrived_at)

    def _can_wait(self, message: Message) -> bool:
        """Whether a message is a report, or acknowledges only committed entries."""
        return message["type"] == Kind.KEEPALIVE or bool(
            message["type"] == Kind.APPEND_RESPONSE
            and message["success"]
            and message["next_node_idx"] <= self._consensus.commit_index + 1
            and not (self._consensus.read_index.rounds or self._consensus.ack_wait.pending)
        )

    @property
    def leader(self) -> str | None:
        """The leader, or None if there is none or it has not accepted this node yet."""
        if self.failure or self.identity.joining or self.identity.restored:
            return None
        leader = self._consensus.election.leader()
        return leader if leader == self.name or leader in self.transport.accepted_by else None

    @property
    def term(self) -> int:
        """The current Raft term."""
        return int(self._consensus.term)

    @property
    def members(self) -> Members:
        """The latest configuration, which may not be committed yet."""
        return self._consensus.log.latest_members()[1]

    def now(self) -> int:
        """Return the cluster's time in ns since 1970."""
        return self._clock.now()

    @property
    def divergence(self) -> str | None:
        """Why the replica cannot be trusted, and the remedy."""
        divergence = self._consensus.divergence
        if not divergence.state:
            return None
        return (
            f"node {self.name!r} has diverged from its cluster and does not serve replicated "
            f"data: {divergence.reason}. Rebuild it with `velocity cluster resync {self.name}`"
        )

    @property
    def _serving(self) -> bool:
        identity = self.identity
        return not (self._consensus.divergence.stopped or identity.joining or identity.restored)

    def check_serving(self) -> None:
        """Raise UnavailableError if this node must not serve replicated data."""
        if self.left or not self._serving:
            raise self.unavailable("not-applied")

    def lags(self) -> dict[str, float]:
        """Return the lag in seconds of every other member on the leader, else of this node."""
        return self._consensus.membership.lags()

    def lag(self) -> float:
        """Return the replication lag of this node in seconds."""
        return self._consensus.lag.seconds()

    def progress(self) -> Any:
        """Return a value that changes whenever an entry is applied or a snapshot chunk arrives."""
        return self.replica.applied, self._consensus.snapshots.chunks_stored

    def info_of(self, name: str) -> dict[str, Any]:
        """Return a member's info from its last handshake, or else from the configuration."""
        return self._consensus.membership.node_info.get(name) or self.members.info.get(name, {})

    def reports(self) -> dict[str, Mapping[str, Any]]:
        """Return the checksum reports of this node and of the peers that are sending them."""
        return {**self.checksums.recent(), self.name: self.checksums.report()}

    @contextlib.contextmanager
    def comparing(self) -> Iterator[int]:
        """Request the members' checksums at the newest committed position, and yield it."""
        reports = self.checksums.recent().values()
        own = 0 if self._consensus.divergence.forked else self._consensus.commit_index
        index = max([own, *(each["wanted"][0] for each in reports if not each["state"])])
        self.checksums.wanted.append(index)
        self._enqueue(self.checksums.report_soon)
        try:
            yield index
        finally:
            self.checksums.wanted.remove(index)

    def request_resync(self, name: str, ticket: int) -> None:
        """As Divergence.request_resync."""
        self._enqueue(self._consensus.divergence.request_resync, name, ticket)

    def request_change(
        self, action: str, name: str, info: dict[str, Any], deadline: float = math.inf
    ) -> None:
        """As Membership.request_change."""
        self._enqueue(self._consensus.membership.request_change, action, name, info, deadline)

    def pause(self) -> None:
        """Wait briefly before a request is repeated. Raises DatabaseClosedError."""
        self._check_running()
        with self._members_changed:
            self._members_changed.wait(RETRY_INTERVAL / 5)

    def change_membership(
        self, action: str, name: str, info: dict[str, Any], timeout: float
    ) -> None:
        """Add, replace or remove a member, and wait until the change is applied.

        Raises UnavailableError.
        """
        deadline = steady_clock() + bounded(timeout)

        def is_applied(members: Members) -> bool:
            if action == "replace":
                return bool(members.directory_of(name) == info["directory"])
            return (name in members.all) == (action == "add")

        while not is_applied(self.replica.members):
            if action == "remove" and name == self.name and self.left:
                return
            self._check_running()
            if steady_clock() > deadline:
                raise self.unavailable("unknown")
            self.request_change(action, name, info, deadline)
            self.pause()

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

    def submit(self, queue: ProposalQueue | ReadQueue, *calls: PendingRequest) -> None:
        """Queue writes or reads.

        The caller must then wake the driver or call `drive_if_pending`.
        """
        queue.waiting.extend(calls)
        # A later stop fails the calls itself.
        if self.left or not self._serving or self._stopped is not None:
            queue.fail(calls)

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

    def _check_running(self) -> None:
        if self._stopped is not None:
            raise DatabaseClosedError(self._stopped)

    def unavailable(self, outcome: str) -> UnavailableError:
        """Return the error for a call that the cluster could not complete."""
        kind = NodeFailedError if self.failure else UnavailableError
        error = kind(self.describe_outage(), outcome, effect=OUTCOME_TEXT[outcome])
        is_early = self._leaderless.is_confirmed and not (self.left or self.failure)
        return error.amend(ticket=self.writes.ticket(), _is_early=is_early)

    def describe_outage(self) -> str:
        """Return why this node cannot complete calls, and the remedy."""
        if self.failure:
            return self.failure
        if self.left:
            return f"node {self.name!r} has left its cluster. Connect to a current member"
        if divergence := self.divergence:
            return divergence
        if waiting := self.identity.describe_wait():
            return f"{waiting}{self.transport.describe_errors()}. Use another node"
        if not self._serving:
            return f"node {self.name!r} is being rebuilt from a snapshot. Use another node"
        leader, voters = self.leader, ", ".join(self.members.voters) or "not known yet"
        reason = f"no reply from the leader {leader!r}" if leader else "the cluster has no leader"
        return (
            f"node {self.name!r}: {reason}{self.transport.describe_errors()}. A majority of the "
            f"voters ({voters}) must be running and able to reach each other"
        )

    # --- the helper thread ---

    def _run_helper(self) -> None:
        """Serve reads and enforce deadlines for tasks and clients, which have no waiting thread.

        This continues while the driver is blocked on the disk.
        """
        last_check = last_update = 0.0
        while self._stopped is None:
            self._helper_wakeup.wait(TIMEOUT_CHECK_INTERVAL)
            self.reads.serve()
            if (now := steady_clock()) >= last_check + TIMEOUT_CHECK_INTERVAL:
                last_check = now
                self._leaderless.check()
                self.writes.fail_unsent(self._leaderless.withdrawable(self.writes.calls(), now))
                for queue in (self.writes, self.reads):
                    queue.waiters.wake_next()  # in case a thread died before waking the next one
                    if queue.busy and (overdue := self._leaderless.overdue(queue.calls(), now)):
                        queue.fail(overdue)
            if now >= last_update + CLOCK_INTERVAL:
                last_update = now
                self._update_clock()
        if self.failure:
            self.transport.close()  # so that the peers consider this node dead
            self.on_failure()

    def _update_clock(self) -> None:
        self._clock.update(self.members.voters)
        with contextlib.suppress(DatabaseClosedError):
            self.state.set_clock(self.now())

    def _last_stamp(self) -> int:
        """Return the time of the newest entry in the log, or 0."""
        entries = reversed(self._consensus.log.entries)
        return next((unpack(data).time for each in entries if (data := each.data())), 0)

    # --- driving Raft: on any thread that holds the drive lock ---

    def _has_calls(self) -> bool:
        return self.writes.busy or self.reads.busy

    def _has_timed_calls(self) -> bool:
        return self.writes.has_unsent or self.reads.busy

    def _advance(self, step: Callable[[], None]) -> None:
        if self.left:
            return
        self.reads.request_barriers(self._consensus)
        for _ in range(2):  # applied entries free slots for more proposals
            if self.writes.waiting:
                self._propose()
            step()
            if not (self.writes.waiting and self.writes.is_due()) or self._consensus.applier.tasks:
                break

    def _tick(self) -> None:
        if self.left:
            return
        self.identity.update()
        self._propose()  # also retries and expiry
        self._advance(self._consensus.tick)
        if self._has_steps() and (self.replica.has_expired() or self.has_abandoned_fills()):
            self._upkeep_due.set()
        if (self.members, self.replica.members) != self._known_members:
            self._update_peers()
        if self._logged_term != self.term and self._consensus.leader is not None:
            self._logged_term = self.term
            logger.info("the leader of term %d is %s", self.term, self._consensus.leader)
        self._update_serving()
        self._compact_log()

    def _propose(self) -> None:
        """Propose the waiting calls, unless the replica that this reads is being changed."""
        consensus, writes = self._consensus, self.writes
        if not (writes.busy or consensus.is_leader) or not consensus.divergence.trusted:
            return
        if self._apply_lock.acquire(blocking=False):
            try:
                if consensus.is_leader and not writes.waiting and self._expiry_is_due():
                    writes.waiting.append(PendingRequest(EXPIRE, None, Wait(gone=True)))
                writes.propose(consensus, self.replica)
            finally:
                self._apply_lock.release()

    def _expiry_is_due(self) -> bool:
        """Without steps, any entry removes all expired documents, also one of the backlog."""
        has_backlog = bool(self._consensus.applier.tasks)
        return not (has_backlog or self._has_steps()) and self.replica.has_expired()

    def _has_steps(self) -> bool:
        return capabilities.BOUNDED_STEPS.is_in(self.replica.members.version)

    def _on_applied(self, batch: CallBatch, replies: list[Reply]) -> None:
        if self._consensus.divergence.trusted:  # otherwise the calls fail as `unknown`
            if delay := take_unpaid_delay(self.replica.engine):
                self.writes.slow_down(batch, delay)
            self.writes.on_applied(batch, replies)

    def _on_error(self, error: Exception) -> None:
        trace = None if isinstance(error, ConfigError) else error
        logger.error("node %s is stopping: %s", self.name, error, exc_info=trace)
        self.failure = (
            f"node {self.name!r} has stopped: {error}. Fix the cause and restart the node"
        )
        self._stop(self.failure)

    def _update_serving(self) -> None:
        """Log changes of the replica's state, and fail the pending calls if it stops serving."""
        if self.checksums.unresolved != self._mismatched:
            self._mismatched = self.checksums.unresolved
            if self._mismatched:
                logger.warning(
                    "the replica of node %s differs from that of %s, and no checksum has a "
                    "majority. Start or upgrade the other voters, and run `velocity cluster check`",
                    self.name,
                    ", ".join(self._mismatched),
                )
        serving = self._serving
        if self._was_serving and serving:
            return
        was_serving, self._was_serving = self._was_serving, serving
        before, self._logged_divergence = self._logged_divergence, self.divergence
        if self.divergence not in (None, before):
            logger.error("%s", self.divergence)
        if serving:
            level = logging.INFO if self._log_store.created and not before else logging.WARNING
            logger.log(level, "node %s serves replicated data again", self.name)
        elif was_serving:
            self._fail_pending()

    def _compact_log(self) -> None:
        """Compact the log once it has twice the retained amount."""
        consensus, log = self._consensus, self._consensus.log
        if len(log.entries) <= 2 * RETAINED_ENTRIES and log.size <= 2 * RETAINED_BYTES:
            return
        if consensus.compaction.target or steady_clock() < self._next_compaction:
            return
        too_large = log.size > CATCH_UP_BYTES
        consensus.compaction.start(
            min(RETAINED_ENTRIES, log.count_within(RETAINED_BYTES)),
            log.count_within(CATCH_UP_BYTES) if too_large else CATCH_UP_ENTRIES,
        )
        if consensus.snapshots.needed or consensus.applier.is_full():
            self._next_compaction = steady_clock() + COMPACTION_RETRY

    def _update_peers(self) -> None:
        """Connect to the current members, and wake the threads that wait for a change."""
        self._known_members = self.members, self.replica.members
        if not self.identity.joining:
            self.peers.drop_outdated(self.members)
        self.transport.set_peers({} if self.left else self.peers.addresses(self.members))
        with self._members_changed:
            self._members_changed.notify_all()

    def _on_refused(self, answer: dict[str, Any]) -> None:
        """Handle a peer's refusal, which may report the removal of this node from the cluster."""
        if self.left or not self.identity.on_refused(answer):
            return
        logger.warning(
            "node %s has left its cluster and no longer serves replicated collections", self.name
        )
        self._consensus.read_index.revoke_lease()
        self._log_store.save(left=True)
        self.left = True
        self._update_peers()
        self._fail_pending()

    def _stop(self, reason: str) -> None:
        super()._stop(reason)
        self._stopping.set()
        self._upkeep_due.set()
        self._helper_wakeup.end()
        self._fail_pending()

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
