"""One node: a thread drives its consensus, and others give it calls and wait for the answers."""

from __future__ import annotations

import logging
import os
import random
import shutil
import threading
from collections import deque
from collections.abc import Callable
from typing import Any

from velocity._core.errors import DatabaseClosedError, UnavailableError, VelocityError
from velocity._core.waiting import Call, Wait
from velocity._core.waiting import steady_clock as clock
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
from velocity.py.wire.frames import FrameError
from velocity.py.wire.values import encoded

logger = logging.getLogger("velocity")

TICK_INTERVAL = 0.01  # seconds that the driver rests at most, unless the node is idle
TIMEOUT_CHECK_INTERVAL = 0.05  # seconds between two looks for calls that have taken too long
RETAINED_ENTRIES = 10_000  # entries that stay for nodes that were away
RETAINED_BYTES = 64 << 20  # of these at most: they lie in memory, too
CALL_MAX = ENTRY_MAX - (64 << 10)  # bytes
EXPIRE = encoded({"method": "_expire", "args": []})


class NodeFailedError(UnavailableError, DatabaseClosedError):
    """The node has stopped for a fault of its own, such as a full disk. Others may go on."""


class Node:
    def __init__(
        self, cluster: ClusterConfig, data_dir: str, voters: int, settings: dict[str, Any]
    ) -> None:
        """voters: how many nodes vote at most. settings: of the replicated engine, as for
        Config."""
        self.name = cluster.node_id
        empty = Members(version=supported_versions()[0])
        initial = empty._replace(voters=cluster.names[:voters], learners=cluster.names[voters:])
        members, start = (initial, 1) if cluster.join is None else (empty, 0)
        self._driver_wakeup, self._helper_wakeup = Wait(), Wait()
        self.writes = ProposalQueue(self._driver_wakeup.end, self._error_for)
        self.reads = ReadQueue(self._helper_wakeup.end, self._error_for)
        self._inbox: deque[tuple[Callable[..., Any], tuple[Any, ...]]] = deque()
        self._task_writes: dict[Any, list[Call]] = {}  # by their event loops
        self._drive_lock = threading.RLock()  # held by the thread that drives the consensus
        self._work_pending = False  # something, since that one began
        self._last_tick = 0.0  # when that was
        self._idle = False  # only heartbeats are due
        self._stopped: str | None = None  # why
        self.failure: str | None = None  # the same, if nobody has asked for it
        self.on_failure: Callable[[], object] = int  # called then
        self._members_changed = threading.Condition()  # the members have changed
        self._known_members: tuple[Members, Members] | None = None  # newest and committed
        self._retained = (
            RETAINED_ENTRIES,
            RETAINED_BYTES,
        )  # what stayed when the journal was shortened last
        self.left = False  # the others have removed this node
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
        self.peers = Peers(cluster, self._log_store.number, lambda: self.replica.members, clock)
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
            clock,
            random.Random(),
            max_voters=voters,
        )
        self._consensus.membership.node_info[self.name] = self.peers.info
        # Whether this node certainly has all that was acknowledged, so that a read need not wait.
        self.can_read_locally: Callable[[], bool] = self._consensus.read_index.can_read_locally
        self.joined = bool(self.members.all)
        self._threads = [
            threading.Thread(target=self._run_driver, name="velocity-node", daemon=True),
            threading.Thread(target=self._run_helper, name="velocity-clerk", daemon=True),
        ]
        for thread in self._threads:
            thread.start()

    def close(self) -> None:
        """Stop, and leave the others in peace. Idempotent."""
        self._stop("the database is closed: open it again")
        for thread in self._threads:
            if thread is not threading.current_thread():
                thread.join()
        with self._drive_lock:
            pass  # another thread may have begun a turn just before
        self.transport.close()
        self.state.close()
        self._log_store.close()
        if not self.joined:  # nobody knows of it: the directory is as before
            for directory in self._directories:
                shutil.rmtree(directory, ignore_errors=True)

    # --- what other threads call ---

    def accept_peer(self, hello: dict[str, Any]) -> int:
        """The version to speak with another node. What it says of itself is known from here on.
        Raises Refusal."""
        version = self.peers.accept_peer(self.members, hello)
        reports = self._consensus.membership.node_info
        self._enqueue(reports.__setitem__, hello["from"], hello["about"])
        self._enqueue(self._update_peers)
        return version

    def add_addresses(self, addresses: dict[str, str]) -> None:
        """Where the members are, for a node that has no list yet."""
        self.peers.add_addresses(addresses)
        self._enqueue(self._update_peers)

    def receive(self, peer: str, message: dict[str, Any]) -> None:
        if peer in self.replica.members.left:
            raise FrameError(f"node {peer!r} has left the cluster")  # it asks again, and is told
        self.peers.record_message(peer, message.get("time"))
        if message["type"] != "alive" and self._stopped is None:
            self._inbox.append((self._consensus.receive, (peer, message)))
            if not self._can_wait(message):
                self._drive(wait=False, full_tick=message["type"] != "append_entries")

    def _can_wait(self, message: dict[str, Any]) -> bool:
        """Whether the next turn is soon enough: it confirms what a majority has already."""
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
        """It rises with each election."""
        return int(self._consensus.raftCurrentTerm)

    @property
    def members(self) -> Members:
        """The newest list, which may not be committed yet."""
        return self._consensus.log.latest_members()[1]

    def lags(self) -> dict[str, float]:
        """Seconds since the others have had everything, on the leader; else since this node has."""
        return self._consensus.membership.lags()

    def lag(self) -> float:
        """Seconds since this node has had everything."""
        return self._consensus.lag.seconds()

    def progress(self) -> Any:
        """It changes as long as the state here moves on."""
        _, chunks = self._consensus.snapshots.incoming
        return self.replica.applied, len(chunks or ())

    def change_membership(
        self, action: str, name: str, info: dict[str, Any], timeout: float
    ) -> None:
        """Return when a member is added or removed. Raises UnavailableError."""
        deadline = clock() + timeout
        while (name in self.replica.members.all) != (action == "add"):
            if action == "remove" and name == self.name and self.left:
                return
            self._check_running()
            if clock() > deadline:
                raise self.unavailable("unknown")
            self._enqueue(self._consensus.membership.request_change, action, name, info)
            with self._members_changed:
                self._members_changed.wait(RETRY_INTERVAL / 5)

    def write(self, payload: bytes, timeout: float) -> Reply:
        """What a call gives or raises that all nodes execute. payload: CALL_MAX bytes at most.
        Raises UnavailableError."""
        call = Call(payload, None, Wait())
        self.submit(self.writes, call)
        self.writes.wake_if_due()
        return _wait_for(call, self.writes, timeout)

    def write_soon(self, call: Call) -> None:
        """Begin a task's write when its event loop has had its turn: the writes of all tasks that
        run in that share an entry."""
        calls = self._task_writes.get(call.place)
        if calls is None:
            calls = self._task_writes[call.place] = []
            call.place.call_soon(self._write_all, call.place)
        calls.append(call)

    def _write_all(self, loop: Any) -> None:
        self.submit(self.writes, *self._task_writes.pop(loop))
        self.writes.wake_if_due()

    def submit(self, queue: ProposalQueue | ReadQueue, *calls: Call) -> None:
        """Begin writes or reads. `go` has the node look at them."""
        queue.waiting.extend(calls)
        if self.left or self._stopped is not None:  # who stops it from here on ends the wait
            queue.fail(calls)

    def drive_if_pending(self) -> None:
        if self.reads.waiting or self.writes.is_due():
            self._drive(wait=False)

    def _error_for(self, outcome: str) -> VelocityError:
        """Why a call gets no other reply."""
        if self._stopped is not None and not (self.left or self.failure):
            return DatabaseClosedError(self._stopped)
        return self.unavailable(outcome)

    def read_barrier(self, timeout: float, document: Any = None) -> None:
        """Return when this node has all that was acknowledged before, or with a document, all of
        that. Raises UnavailableError."""
        if not self.can_read_locally():
            self._wait_for_barrier(document, timeout)

    def await_acks(self, count: int, timeout: float) -> None:
        """Return when so many nodes have on disk what this one has applied. Raises
        UnavailableError."""
        try:
            self._wait_for_barrier(count, timeout)
        except UnavailableError:
            raise UnavailableError(
                f"node {self.name!r}: a majority has the write, but not the {count} nodes that "
                f"quorum_size asks for{self.transport.describe_errors()}",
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
        if self.failure:
            return NodeFailedError(self.failure, outcome)
        leader, voters = self.leader, self.members.voters
        reason = f"the leader {leader!r} does not answer" if leader else "there is no leader"
        if self.left:
            return UnavailableError(f"node {self.name!r} has left its cluster", outcome)
        return UnavailableError(
            f"node {self.name!r}: {reason}: a majority of {', '.join(voters)} must run and "
            f"reach each other{self.transport.describe_errors()}",
            outcome,
        )

    # --- driving: the node's own thread does it, or one that brings a message ---

    def _run_driver(self) -> None:
        while self._stopped is None:
            interval = self._consensus.timing.heartbeat if self._idle else TICK_INTERVAL
            if self._driver_wakeup.wait(interval) or clock() > self._last_tick + TICK_INTERVAL / 2:
                self._drive(wait=True)

    def _run_helper(self) -> None:
        """Do for tasks and clients what threads do themselves: read, and give up in time, also
        while the driver waits for the disk."""
        last_check = 0.0
        while self._stopped is None:
            self._helper_wakeup.wait(TIMEOUT_CHECK_INTERVAL)
            self.reads.serve()
            if (now := clock()) >= last_check + TIMEOUT_CHECK_INTERVAL:
                last_check = now
                for queue in (self.writes, self.reads):
                    queue.line.go_on()  # in case that a thread has died instead of waking the next
                    queue.fail([c for c in queue.calls() if c.until < now and not c.answered])
        if self.failure:
            self.transport.close()  # the others take it for dead
            self.on_failure()

    def _drive(self, wait: bool, full_tick: bool = True) -> None:
        """Do what there is to do. Without waiting, the thread that is at it does it. Unless it is
        whole, or a call waits here, entries are only stored and confirmed. The next beat applies
        them together."""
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
            self._last_tick = clock()
            self.reads.request_barriers(self._consensus)
            if not self.writes.waiting and self.replica.has_expired() and self._consensus.is_leader:
                self.writes.waiting.append(Call(EXPIRE, None, Wait(gone=True)))
            for _ in range(2):  # entries that were applied make room for others
                self.writes.propose(self._consensus, self.replica)
                self._consensus.tick()
                if not self.writes.is_due():
                    break
            if (self.members, self.replica.members) != self._known_members:
                self._update_peers()
            self._compact_log()
        except Exception as error:
            logger.exception("node %s stops", self.name)
            self.failure = f"node {self.name!r} has stopped: {error}"
            self._stop(self.failure)

    def _compact_log(self) -> None:
        """Drop old entries, each time that as many have come as are kept."""
        log, (count, size) = self._consensus.log, self._retained
        if len(log.entries) > count + RETAINED_ENTRIES or log.size > size + RETAINED_BYTES:
            self._consensus.compact(min(RETAINED_ENTRIES, log.count_within(RETAINED_BYTES)))
            self._retained = max(len(log.entries), RETAINED_ENTRIES), max(log.size, RETAINED_BYTES)

    def _update_peers(self) -> None:
        """Have connections to the members."""
        self._known_members = self.members, self.replica.members
        self.transport.set_peers({} if self.left else self.peers.addresses(self.members))
        with self._members_changed:
            self._members_changed.notify_all()

    def _on_removed(self) -> None:
        """The others have removed this node."""
        if self.left:
            return
        logger.warning("node %s has left its cluster", self.name)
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
        """Nobody waits for an answer any more."""
        for queue in (self.writes, self.reads):
            queue.fail(queue.calls())


def _wait_for(call: Call, queue: ProposalQueue | ReadQueue, timeout: float) -> Reply:
    """What a thread's call gives, or raises."""
    if not queue.line.wait(call.request, timeout):
        queue.fail([call])
    if type(call.reply) is Failure:
        raise call.reply.error
    return call.reply
