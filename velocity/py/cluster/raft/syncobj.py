"""The adapter for pysyncobj. No other module uses its private members.

It loads a private copy of pysyncobj's main module, with the clock and the journal replaced, so a
program that uses pysyncobj itself is not affected.
"""

import functools
import hashlib
import importlib.util
import sys
import threading
import time
import zlib
from collections.abc import Callable
from random import Random
from typing import Any

from velocity._core.errors import ConfigError
from velocity.py.cluster.raft.log import RaftLog
from velocity.py.cluster.raft.messages import Kind, Message
from velocity.py.cluster.raft.timing import Timing
from velocity.py.runtime.extras import missing_extra
from velocity.py.runtime.threads import no_op

ENTRY_MAX = 8 << 20  # bytes; pysyncobj would pickle larger entries
VERSION = "0.3.17"
SOURCE_SHA256 = "e8bdf06797085d734df86e24ab4802fe87893dff77268565ec036f7ad4a1cfe4"


def _private_copy() -> Any:
    try:
        found = importlib.util.find_spec("pysyncobj.syncobj")
    except ModuleNotFoundError:
        found = None
    if found is None or found.origin is None:
        raise ConfigError(missing_extra("a cluster", "pysyncobj", "cluster"))
    with open(found.origin, "rb") as source:
        if hashlib.sha256(source.read()).hexdigest() != SOURCE_SHA256:
            raise ConfigError(
                f"a cluster requires an unmodified pysyncobj {VERSION}, the only version that it "
                f"is tested with. Run pip install pysyncobj=={VERSION}"
            )
    # Its relative imports require a name inside the package.
    spec = importlib.util.spec_from_file_location("pysyncobj._of_velocity", found.origin)
    assert spec is not None and spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    sys.modules[spec.name] = module
    spec.loader.exec_module(module)
    return module


class _ThreadClock(threading.local):
    """The clock that pysyncobj reads on the current thread."""

    clock: Callable[[], float] = staticmethod(time.monotonic)


syncobj_time = _ThreadClock()
syncobj: Any = _private_copy()
syncobj.monotonicTime = lambda: syncobj_time.clock()
syncobj.createJournal = lambda log: log  # the RaftLog is passed as `journalFile`


class _Peer(syncobj.Node, int):  # type: ignore[misc]
    """A node name in the form that pysyncobj requires.

    It is also an int that serves as its hash, so set order is the same in every run and hashing
    needs no Python call.
    """

    __hash__ = int.__hash__

    def __new__(cls, name: str) -> _Peer:
        return int.__new__(cls, zlib.crc32(name.encode()))


_peer = functools.cache(_Peer)


class _NoSerializer:
    """Replaces pysyncobj's serializer, which disables its own snapshots."""

    def checkSerializing(self) -> tuple[int, None]:
        return 1, None  # "still busy"

    def getTransmissionData(self, node: Any) -> None:
        return None

    def cancelTransmisstion(self, node: Any) -> None:
        pass


class _NoPoller:
    def poll(self, timeout: float) -> None:
        pass


class _Transport(syncobj.Transport):  # type: ignore[misc]
    """Intercepts every message that pysyncobj sends."""

    def __init__(self, send: Callable[[str, Message], None]) -> None:
        syncobj.Transport.__init__(self, None, None, [])
        self._send = send

    def send(self, node: Any, message: Message) -> bool:
        self._send(node.id, message)
        return True


# pysyncobj's private attributes, by our names. Both names share a slot, so no access costs a call.
_SHARED = {
    "term": "_SyncObj__raftCurrentTerm",
    "commit_index": "_SyncObj__raftCommitIndex",
    "last_applied": "_SyncObj__raftLastApplied",
    "election_deadline": "_SyncObj__raftElectionDeadline",
}


class SyncObjAdapter(syncobj.SyncObj):  # type: ignore[misc]
    """The part of a Raft node that pysyncobj implements. Nodes are identified by name."""

    __slots__ = tuple(_SHARED)
    term: int
    commit_index: int
    last_applied: int
    election_deadline: float

    def __init__(
        self, name: str, log: RaftLog, clock: Callable[[], float], rng: Random, timing: type[Timing]
    ) -> None:
        self.name, self.log, self.clock, self.rng, self.timing = name, log, clock, rng, timing
        self.is_leader = False

    def start(
        self,
        send: Callable[[str, Message], None],
        apply_committed: Callable[[], None],
        on_role_change: Callable[[], None],
        on_elected: Callable[[], None],
    ) -> None:
        """Initialize pysyncobj from the log. It makes these calls from then on."""
        syncobj_time.clock = self.clock
        self._transport, self._elected, self._respond = _Transport(send), on_elected, send

        def on_state_change(old: int, new: int) -> None:
            self.is_leader = new == syncobj._RAFT_STATE.LEADER
            on_role_change()

        conf = syncobj.SyncObjConf(
            autoTick=False,
            journalFile=self.log,
            pollerType="select",
            onStateChanged=on_state_change,
            appendEntriesPeriod=self.timing.heartbeat,
            raftMinTimeout=self.timing.election_timeout,
            raftMaxTimeout=self.timing.election_timeout_max,
            connectionTimeout=self.timing.election_timeout_max,  # unused, but validated
            leaderFallbackTimeout=self.timing.quorum_timeout,
            appendEntriesBatchSizeBytes=ENTRY_MAX + 1,
        )
        super().__init__(_peer(self.name), [], transport=self._transport, conf=conf)
        self._poller, self._SyncObj__serializer = _NoPoller(), _NoSerializer()
        self._SyncObj__applyLogEntries = apply_committed
        self._checkCommandsToApply = no_op  # pysyncobj's command queue is not used

    def __dir__(self) -> list[str]:
        return []  # skips pysyncobj's search for replicated methods

    def _SyncObj__onBecomeLeader(self) -> None:
        super()._SyncObj__onBecomeLeader()
        self._elected()

    def _SyncObj__generateRaftTimeout(self) -> float:
        return self.rng.uniform(self.timing.election_timeout, self.timing.election_timeout_max)

    @property
    def leader(self) -> str | None:
        """The name of the last known leader."""
        node = self._SyncObj__raftLeader
        return None if node is None else str(node.id)

    def advance(self) -> None:
        """Campaign, commit, apply and send heartbeats, as far as these are due."""
        self._onTick(0.0)

    def until_heartbeat(self) -> float:
        """Return the seconds until a leader's heartbeats are due, or else 0. Thread-safe."""
        if not self.is_leader:
            return 0.0
        return max(float(self._SyncObj__newAppendEntriesTime) - self.clock(), 0.0)

    def deliver(self, peer: str, message: Message) -> None:
        self._transport._onMessageReceived(_peer(peer), message)

    def send_entries(self) -> None:
        self._SyncObj__sendAppendEntries()

    # The next three run for every entry. pysyncobj has them only as parts of much longer methods.

    def extend_log(self, peer: str, m: Message) -> bool:
        """Handle an AppendEntries if it is from the known leader, and follows the last entry."""
        log = self.log
        is_known = m["term"] == self.term and self._SyncObj__raftLeader is _peer(peer)
        if not is_known or (m["prevLogTerm"], m["prevLogIdx"]) != log.last_position:
            return False
        self.election_deadline = self.clock() + self._SyncObj__generateRaftTimeout()
        for entry in m["entries"]:
            log.add(*entry)
        if m["commit_index"] > self.commit_index:
            self.commit_index = log.commit_index = min(m["commit_index"], log.last_index)
        kind, end = Kind.APPEND_RESPONSE, log.last_index + 1
        self._respond(peer, {"type": kind, "next_node_idx": end, "reset": False, "success": True})
        return True

    def record_response(self, peer: str, m: Message) -> None:
        """Update a follower's match index and next index. Only a rejection lowers the latter."""
        node, index = _peer(peer), m["next_node_idx"]
        matched, following = self._SyncObj__raftMatchIndex, self._SyncObj__raftNextIndex
        if m["success"]:
            if matched[node] < index:
                matched[node] = index - 1
        elif m["reset"]:
            following[node] = index
        if following[node] <= matched[node]:
            following[node] = matched[node] + 1
        self._SyncObj__lastResponseTime[node] = self.clock()

    def record_contact(self, peer: str) -> None:
        """On the leader, count a follower as responsive although its responses are delayed.

        This does not extend the lease.
        """
        if self.is_leader:
            self._SyncObj__lastResponseTime[_peer(peer)] = self.clock()

    def last_contact_with(self, peer: str) -> float:
        """On the leader, return when a follower was last responsive. Thread-safe."""
        return float(self._SyncObj__lastResponseTime.get(_peer(peer), 0.0))

    def commit(self) -> bool:
        """Commit up to the last entry of this term that a majority has, and return whether that is
        new. The leader's own log must be synced."""
        others = sorted(map(self._SyncObj__raftMatchIndex.__getitem__, self._SyncObj__otherNodes))
        index = others[len(others) // 2] if others else self.log.last_index
        if index <= self.commit_index or self.log.term_at(index) != self.term:
            return False
        self.commit_index = self.log.commit_index = index
        return True

    def set_vote(self, name: str) -> None:
        self._SyncObj__setCurrentTerm(self.term, name)

    def step_down(self) -> None:
        self._SyncObj__setState(syncobj._RAFT_STATE.FOLLOWER)
        self._SyncObj__raftLeader = None

    def next_index(self, name: str) -> int | None:
        index: int | None = self._SyncObj__raftNextIndex.get(_peer(name))
        return index

    def set_next_index(self, name: str, index: int) -> None:
        self._SyncObj__raftNextIndex[_peer(name)] = index

    def match_index(self, name: str) -> int:
        return int(self._SyncObj__raftMatchIndex.get(_peer(name), 0))

    def forget_progress(self, name: str) -> None:
        """Stop relying on a follower's earlier acknowledgements: it may have lost entries."""
        if _peer(name) in self._SyncObj__raftMatchIndex:
            self._SyncObj__raftMatchIndex[_peer(name)] = 0

    def set_peers(self, voters: set[str], learners: set[str]) -> None:
        """Replace the other members. pysyncobj calls learners read-only nodes."""
        for name in sorted({node.id for node in self.readonlyNodes} - learners):
            self._transport._onReadonlyNodeDisconnected(_peer(name))
        for name in sorted({node.id for node in self.otherNodes} - voters):
            self._SyncObj__doChangeCluster(("rem", name, _peer(name)))
        for name in sorted(voters - {node.id for node in self.otherNodes}):
            self._SyncObj__doChangeCluster(("add", name, _peer(name)))
            self._transport._onNodeConnected(_peer(name))
        for name in sorted(learners - {node.id for node in self.readonlyNodes}):
            self._transport._onReadonlyNodeConnected(_peer(name))


for _ours, _theirs in _SHARED.items():
    setattr(SyncObjAdapter, _theirs, getattr(SyncObjAdapter, _ours))
