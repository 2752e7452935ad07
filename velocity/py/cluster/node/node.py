"""A cluster node: it assembles its parts, runs Raft on them, and stops them.

Its base classes have the methods for other threads: status.py, calls.py, peering.py and
administration.py.
"""

import contextlib
import logging
import os
import random
import shutil
import threading
from collections.abc import Callable
from functools import partial
from typing import Any

from velocity._core.engine import take_unpaid_delay
from velocity._core.errors import (
    ConfigError,
    UnavailableError,
    VelocityError,
    database_closed,
)
from velocity._core.loggers import logger
from velocity._core.waiting import Wait, steady_clock
from velocity.py import moved_object
from velocity.py.cluster.node.administration import NodeAdministration
from velocity.py.cluster.node.clock import ClusterClock
from velocity.py.cluster.node.identity import Identity
from velocity.py.cluster.node.leaderless import Leaderless
from velocity.py.cluster.node.listeners import Listeners
from velocity.py.cluster.node.log_store import EngineLogStore
from velocity.py.cluster.node.peering import NodePeering
from velocity.py.cluster.node.peers import Peers
from velocity.py.cluster.node.proposals import ProposalQueue
from velocity.py.cluster.node.readers import ReadQueue
from velocity.py.cluster.node.retention import LogRetention
from velocity.py.cluster.node.space import ClusterSpace
from velocity.py.cluster.node.transport import Grants, Transport
from velocity.py.cluster.raft.consensus import Consensus
from velocity.py.cluster.raft.entries import CallBatch, unpack, with_time
from velocity.py.cluster.raft.log import RaftLog
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.placeholders import Settings
from velocity.py.cluster.raft.timing import timing_for
from velocity.py.cluster.raft.versions import check_version
from velocity.py.cluster.state.machine import DocumentStateMachine
from velocity.py.cluster.state.replica import Reply
from velocity.py.config.cluster import ClusterConfig, holder_of
from velocity.py.records.enums import VOTERS_FEW
from velocity.py.rpc.deadline import bounded
from velocity.py.runtime.threads import no_op
from velocity.py.values.clock import commit_time

TIMEOUT_CHECK_INTERVAL = 0.05  # seconds between two checks for expired calls
LEADER_CHECK_INTERVAL = 0.01  # seconds
CLOCK_INTERVAL = 0.25  # seconds between two updates of the cluster's time

__getattr__ = partial(moved_object, __name__)


class Node(NodePeering, NodeAdministration):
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
        # Founders of every release must begin with the same voters. The leader adds further ones.
        self.name, voters = cluster.node_id, shared["replication_factor"] or VOTERS_FEW
        initial = Members(cluster.names[:voters], cluster.names[voters:])
        members, start = (initial, 1) if cluster.join is None else (Members(), 0)
        self._helper_wakeup, self._stopping = Wait(), threading.Event()
        self._upkeep_due = threading.Event()
        self.writes = ProposalQueue(self._driver_wakeup.end, self._error_for, self._recall)
        self.reads = ReadQueue(self._helper_wakeup.end, self._error_for)
        self.listeners = Listeners()
        self._task_calls = {}
        self.failure = None
        self.on_failure: Callable[[], object] = no_op  # called after a stop with a `failure`
        self._members_changed = threading.Condition()
        self._known_members = None
        self._logged_term = 0  # the last term whose leader was logged
        self._mismatched: list[str] = []  # the peers in the last warning about checksums
        self._was_serving = True  # in the last tick
        self._logged_divergence: str | None = None
        self.left = False
        self._directories = [
            os.path.join(data_dir, directory) for directory in ("journal", "replicated", "eventual")
        ]
        self._log_store = EngineLogStore(self._directories[0], self.name, members, start)
        self.must_catch_up = not self._log_store.created  # a new node has no outdated collection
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
            self.peers.check_protocol,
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
        self._retention = LogRetention(self._consensus)
        self.can_read_locally = self._consensus.read_index.can_read_locally
        self.identity = Identity(
            self._consensus, self._log_store, lambda: self.replica.members, self.transport.objects
        )
        self.joined = bool(self.members.all)
        self._update_serving()
        self._update_clock()
        self._consensus.lag.start_behind(self.replica.age(self.now()))
        self._start_threads(self._run_helper)
        self._driver_wakeup.end()

    def catch_up(self, timeout: float) -> None:
        """Wait for a read barrier before the first lookup of a collection since a restart.

        A handle would end at once if its collection was replaced while this node was down. There is
        only one attempt, and it may fail, so that stale reads remain possible.
        """
        deadline = steady_clock() + bounded(timeout) / 2  # the caller needs time too
        while self.leader is None and not self._leaderless.is_confirmed:
            if steady_clock() > deadline or self.wait_for_stop(LEADER_CHECK_INTERVAL):
                break
        if self.leader is not None:
            with contextlib.suppress(UnavailableError):
                self.read_barrier(max(0.0, deadline - steady_clock()))
        self.must_catch_up = False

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
        self._propose()  # also retries
        self._advance(self._consensus.tick)
        if self.replica.has_expired() or self.has_abandoned_fills():
            self._upkeep_due.set()
        if (self.members, self.replica.members) != self._known_members:
            self._update_peers()
        if self._logged_term != self.term and self._consensus.leader is not None:
            self._logged_term = self.term
            logger.info("the leader of term %d is %s", self.term, self._consensus.leader)
        self._update_serving()
        self._retention.compact_if_due()

    def _propose(self) -> None:
        """Propose the waiting calls, unless the replica that this reads is being changed."""
        consensus, writes = self._consensus, self.writes
        if not writes.busy or not consensus.divergence.trusted:
            return
        if self._apply_lock.acquire(blocking=False):
            try:
                writes.propose(consensus, self.replica)
            finally:
                self._apply_lock.release()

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
                    "majority. Start the other voters, and run `velocity cluster check`",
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

    def _stop(self, reason: str) -> None:
        super()._stop(reason)
        self._stopping.set()
        self._upkeep_due.set()
        self._helper_wakeup.end()
        self._fail_pending()
