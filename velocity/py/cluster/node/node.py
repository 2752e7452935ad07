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
from velocity.py.cluster.node.log_store import JournalDisk
from velocity.py.cluster.node.peers import Roster
from velocity.py.cluster.node.proposals import AGAIN, Proposals
from velocity.py.cluster.node.readers import Readers
from velocity.py.cluster.node.transport import Links
from velocity.py.cluster.raft.consensus import ENTRY_MAX, Consensus
from velocity.py.cluster.raft.log import Journal
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.versions import refuse_other, speaks
from velocity.py.cluster.state.machine import State
from velocity.py.cluster.state.replica import Failure, Reply
from velocity.py.config.cluster import ClusterConfig
from velocity.py.wire.frames import FrameError
from velocity.py.wire.values import encoded

logger = logging.getLogger("velocity")

BEAT = 0.01  # seconds that the driver rests at most, unless the node is idle
LATE = 0.05  # seconds between two looks for calls that have taken too long
KEPT = 10_000  # entries that stay for nodes that were away
KEPT_BYTES = 64 << 20  # of these at most: they lie in memory, too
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
        alone = Members(version=speaks()[0])
        begun = alone._replace(voters=cluster.names[:voters], learners=cluster.names[voters:])
        members, start = (begun, 1) if cluster.join is None else (alone, 0)
        self._bell, self._clerk_bell = Wait(), Wait()
        self.writes = Proposals(self._bell.end, self._loss)
        self.reads = Readers(self._clerk_bell.end, self._loss)
        self._inbox: deque[tuple[Callable[..., Any], tuple[Any, ...]]] = deque()
        self._soon: dict[Any, list[Call]] = {}  # by their event loops
        self._driving = threading.RLock()  # held by the thread that drives the consensus
        self._given = False  # something, since that one began
        self._turned = 0.0  # when that was
        self._idle = False  # only heartbeats are due
        self._stopped: str | None = None  # why
        self.failure: str | None = None  # the same, if nobody has asked for it
        self.on_failure: Callable[[], object] = int  # called then
        self._listed = threading.Condition()  # the members have changed
        self._known: tuple[Members, Members] | None = None  # newest and committed
        self._kept = KEPT, KEPT_BYTES  # what stayed when the journal was shortened last
        self.left = False  # the others have removed this node
        self._parts = [
            os.path.join(data_dir, part) for part in ("journal", "replicated", "eventual")
        ]
        self._disk = JournalDisk(self._parts[0], self.name, members, start)
        try:
            journal = Journal(self._disk)
            refuse_other(journal.members()[1].version)
            self.state = State(data_dir, settings, self.name, members, start, self.writes.applied)
        except BaseException:
            self._disk.close()
            raise
        self.replica = self.state.replica
        self.roster = Roster(cluster, self._disk.number, lambda: self.replica.members, clock)
        self.links = Links(
            self.name,
            cluster.tls,
            self.roster.hello,
            self.roster.version_with,
            left=lambda: self._do(self._leave),
        )
        self._consensus = Consensus(
            self.name,
            journal,
            self.state,
            self.links.post,
            clock,
            random.Random(),
            seats=voters,
        )
        self._consensus.membership.reports[self.name] = self.roster.about
        # Whether this node certainly has all that was acknowledged, so that a read need not wait.
        self.has_all: Callable[[], bool] = self._consensus.barriers.has_all
        self.taken_in = bool(self.members.all)
        self._threads = [
            threading.Thread(target=self._run, name="velocity-node", daemon=True),
            threading.Thread(target=self._attend, name="velocity-clerk", daemon=True),
        ]
        for thread in self._threads:
            thread.start()

    def close(self) -> None:
        """Stop, and leave the others in peace. Idempotent."""
        self._stop("the database is closed: open it again")
        for thread in self._threads:
            if thread is not threading.current_thread():
                thread.join()
        with self._driving:
            pass  # another thread may have begun a turn just before
        self.links.close()
        self.state.close()
        self._disk.close()
        if not self.taken_in:  # nobody knows of it: the directory is as before
            for part in self._parts:
                shutil.rmtree(part, ignore_errors=True)

    # --- what other threads call ---

    def greet(self, hello: dict[str, Any]) -> int:
        """The version to speak with another node. What it says of itself is known from here on.
        Raises Refusal."""
        version = self.roster.greet(self.members, hello)
        reports = self._consensus.membership.reports
        self._do(reports.__setitem__, hello["from"], hello["about"])
        self._do(self._meet)
        return version

    def learn(self, addresses: dict[str, str]) -> None:
        """Where the members are, for a node that has no list yet."""
        self.roster.learn(addresses)
        self._do(self._meet)

    def receive(self, peer: str, message: dict[str, Any]) -> None:
        if peer in self.replica.members.left:
            raise FrameError(f"node {peer!r} has left the cluster")  # it asks again, and is told
        self.roster.hear(peer, message.get("time"))
        if message["type"] != "alive" and self._stopped is None:
            self._inbox.append((self._consensus.receive, (peer, message)))
            if not self._can_wait(message):
                self._drive(wait=False, whole=message["type"] != "append_entries")

    def _can_wait(self, message: dict[str, Any]) -> bool:
        """Whether the next turn is soon enough: it confirms what a majority has already."""
        return bool(
            message["type"] == "next_node_idx"
            and message["success"]
            and message["next_node_idx"] <= self._consensus.raftCommitIndex + 1
            and not (self._consensus.barriers.rounds or self._consensus.copies.asked)
        )

    @property
    def leader(self) -> str | None:
        return None if self.failure else self._consensus.elections.leader()

    @property
    def term(self) -> int:
        """It rises with each election."""
        return int(self._consensus.raftCurrentTerm)

    @property
    def members(self) -> Members:
        """The newest list, which may not be committed yet."""
        return self._consensus.journal.members()[1]

    def lags(self) -> dict[str, float]:
        """Seconds since the others have had everything, on the leader; else since this node has."""
        return self._consensus.membership.lags()

    def lag(self) -> float:
        """Seconds since this node has had everything."""
        return self._consensus.behind.seconds()

    def progress(self) -> Any:
        """It changes as long as the state here moves on."""
        _, pieces = self._consensus.transfers.coming
        return self.replica.applied, len(pieces or ())

    def agree(self, act: str, name: str, about: dict[str, Any], timeout: float) -> None:
        """Return when a member is added or removed. Raises UnavailableError."""
        end = clock() + timeout
        while (name in self.replica.members.all) != (act == "add"):
            if act == "remove" and name == self.name and self.left:
                return
            self._refuse_stopped()
            if clock() > end:
                raise self.unavailable("unknown")
            self._do(self._consensus.membership.ask, act, name, about)
            with self._listed:
                self._listed.wait(AGAIN / 5)

    def write(self, payload: bytes, timeout: float) -> Reply:
        """What a call gives or raises that all nodes execute. payload: CALL_MAX bytes at most.
        Raises UnavailableError."""
        call = Call(payload, None, Wait())
        self.submit(self.writes, call)
        self.writes.look()
        return _wait_for(call, self.writes, timeout)

    def write_soon(self, call: Call) -> None:
        """Begin a task's write when its event loop has had its turn: the writes of all tasks that
        run in that share an entry."""
        calls = self._soon.get(call.place)
        if calls is None:
            calls = self._soon[call.place] = []
            call.place.call_soon(self._write_all, call.place)
        calls.append(call)

    def _write_all(self, loop: Any) -> None:
        self.submit(self.writes, *self._soon.pop(loop))
        self.writes.look()

    def submit(self, kind: Proposals | Readers, *calls: Call) -> None:
        """Begin writes or reads. `go` has the node look at them."""
        kind.waiting.extend(calls)
        if self.left or self._stopped is not None:  # who stops it from here on ends the wait
            kind.lose(calls)

    def go(self) -> None:
        if self.reads.waiting or self.writes.are_due():
            self._drive(wait=False)

    def _loss(self, outcome: str) -> VelocityError:
        """Why a call gets no other reply."""
        if self._stopped is not None and not (self.left or self.failure):
            return DatabaseClosedError(self._stopped)
        return self.unavailable(outcome)

    def barrier(self, timeout: float, document: Any = None) -> None:
        """Return when this node has all that was acknowledged before, or with a document, all of
        that. Raises UnavailableError."""
        if not self.has_all():
            self._pass_barrier(document, timeout)

    def await_copies(self, count: int, timeout: float) -> None:
        """Return when so many nodes have on disk what this one has applied. Raises
        UnavailableError."""
        try:
            self._pass_barrier(count, timeout)
        except UnavailableError:
            raise UnavailableError(
                f"node {self.name!r}: a majority has the write, but not the {count} nodes that "
                f"quorum_size asks for{self.links.troubles()}",
                "unknown",
            ) from None

    def _pass_barrier(self, what: Any, timeout: float) -> None:
        call = Call(what, None, Wait())
        self.submit(self.reads, call)
        self._bell.end()
        _wait_for(call, self.reads, timeout)

    def _do(self, call: Callable[..., Any], *values: Any) -> None:
        self._inbox.append((call, values))
        self._bell.end()

    def _refuse_stopped(self) -> None:
        if self._stopped is not None:
            raise DatabaseClosedError(self._stopped)

    def unavailable(self, outcome: str) -> UnavailableError:
        if self.failure:
            return NodeFailedError(self.failure, outcome)
        leader, voters = self.leader, self.members.voters
        why = f"the leader {leader!r} does not answer" if leader else "there is no leader"
        if self.left:
            return UnavailableError(f"node {self.name!r} has left its cluster", outcome)
        return UnavailableError(
            f"node {self.name!r}: {why}: a majority of {', '.join(voters)} must run and reach each "
            f"other{self.links.troubles()}",
            outcome,
        )

    # --- driving: the node's own thread does it, or one that brings a message ---

    def _run(self) -> None:
        while self._stopped is None:
            rest = self._consensus.timing.heartbeat if self._idle else BEAT
            if self._bell.wait(rest) or clock() > self._turned + BEAT / 2:
                self._drive(wait=True)

    def _attend(self) -> None:
        """Do for tasks and clients what threads do themselves: read, and give up in time, also
        while the driver waits for the disk."""
        looked = 0.0
        while self._stopped is None:
            self._clerk_bell.wait(LATE)
            self.reads.serve()
            if (now := clock()) >= looked + LATE:
                looked = now
                for kind in (self.writes, self.reads):
                    kind.line.go_on()  # in case that a thread has died instead of waking the next
                    kind.lose([c for c in kind.calls() if c.until < now and not c.answered])
        if self.failure:
            self.links.close()  # the others take it for dead
            self.on_failure()

    def _drive(self, wait: bool, whole: bool = True) -> None:
        """Do what there is to do. Without waiting, the thread that is at it does it. Unless it is
        whole, or a call waits here, entries are only stored and confirmed. The next beat applies
        them together."""
        self._given = True
        if self._driving.acquire(blocking=wait):
            try:
                self._turn(whole)
                calls = self.writes.busy or self.reads.busy
                was_idle, self._idle = self._idle, not calls and self._consensus.is_idle()
            finally:
                self._driving.release()
            if self._given or (was_idle and not self._idle):
                self._bell.end()

    def _turn(self, whole: bool) -> None:
        self._given = False
        if self._stopped is not None:
            return
        try:
            for _ in range(len(self._inbox)):
                call, values = self._inbox.popleft()
                call(*values)
            if self.left:
                return
            if not (whole or self.writes.busy or self.reads.busy):
                self._consensus.write()
                return
            self._turned = clock()
            self.reads.ask(self._consensus)
            if not self.writes.waiting and self.replica.has_expired() and self._consensus.leads:
                self.writes.waiting.append(Call(EXPIRE, None, Wait(gone=True)))
            for _ in range(2):  # entries that were applied make room for others
                self.writes.propose(self._consensus, self.replica)
                self._consensus.tick()
                if not self.writes.are_due():
                    break
            if (self.members, self.replica.members) != self._known:
                self._meet()
            self._shorten()
        except Exception as error:
            logger.exception("node %s stops", self.name)
            self.failure = f"node {self.name!r} has stopped: {error}"
            self._stop(self.failure)

    def _shorten(self) -> None:
        """Drop old entries, each time that as many have come as are kept."""
        journal, (count, size) = self._consensus.journal, self._kept
        if len(journal.rows) > count + KEPT or journal.size > size + KEPT_BYTES:
            self._consensus.compact(min(KEPT, journal.count_within(KEPT_BYTES)))
            self._kept = max(len(journal.rows), KEPT), max(journal.size, KEPT_BYTES)

    def _meet(self) -> None:
        """Have connections to the members."""
        self._known = self.members, self.replica.members
        self.links.meet({} if self.left else self.roster.addresses(self.members))
        with self._listed:
            self._listed.notify_all()

    def _leave(self) -> None:
        """The others have removed this node."""
        if self.left:
            return
        logger.warning("node %s has left its cluster", self.name)
        self._consensus.barriers.end_lease()
        self._disk.leave()
        self.left = True
        self._meet()
        self._release()

    def _stop(self, why: str) -> None:
        self._stopped = self._stopped or why
        self._bell.end()
        self._clerk_bell.end()
        self._release()

    def _release(self) -> None:
        """Nobody waits for an answer any more."""
        for kind in (self.writes, self.reads):
            kind.lose(kind.calls())


def _wait_for(call: Call, kind: Proposals | Readers, timeout: float) -> Reply:
    """What a thread's call gives, or raises."""
    if not kind.line.wait(call.request, timeout):
        kind.lose([call])
    if type(call.reply) is Failure:
        raise call.reply.error
    return call.reply
