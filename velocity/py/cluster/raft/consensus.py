"""The consensus of one node: which entries the replicated log has, and who leads.

The library does this: standing for election, the rule for a vote, taking or refusing entries,
counting a majority, choosing what to send. All else is in this folder, for stock it loses
acknowledged writes; docs/cluster.md says what is repaired.

One thread makes all calls. An exception from any of them means that the node must stop. A node is a
name here. Entries, members and terms are as in the Raft paper.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Protocol

from velocity.py.cluster.raft.ack_wait import Copies
from velocity.py.cluster.raft.install_snapshot import Transfers
from velocity.py.cluster.raft.lag import Behind
from velocity.py.cluster.raft.log import Journal, Row
from velocity.py.cluster.raft.members import Members
from velocity.py.cluster.raft.membership import Membership
from velocity.py.cluster.raft.pre_vote import Elections
from velocity.py.cluster.raft.read_index import Barriers
from velocity.py.cluster.raft.syncobj import Gate, NoDump, NoPoller, Peer, library, turn
from velocity.py.cluster.raft.timing import Timing

Message = dict[str, Any]

DATA = b"\x10"  # first byte of an entry of the database
ENTRY_MAX = 8 << 20  # bytes; from here on the library would send pickles

# What the library reads of a message that brings entries; with others it would unpickle.
_KEYS = ("type", "term", "commit_index", "prevLogIdx", "prevLogTerm", "entries")


class Machine(Protocol):
    """The replicated state. What it applies is on disk in the order of the log, some of it perhaps
    not yet."""

    @property
    def applied(self) -> tuple[int, int]:
        """Index and term of the last entry in the state."""

    @property
    def members(self) -> Members: ...
    def apply(self, index: int, term: int, data: bytes | None, members: Members) -> None:
        """data: None for an entry of the consensus itself. It never raises for a client's fault."""

    def touched(self, document: Any, rows: Sequence[Row]) -> tuple[int, int] | None:
        """Term and index of the newest of these rows that may be about a document."""

    def state_of(self, document: Any) -> int:
        """A number that each change of the document changes; the same on all nodes."""

    def flush(self) -> None:
        """Return when the state is on disk."""

    def snapshot(self, first: int) -> Any:
        """The state in pieces, with `at`, the index and term of its last entry, which is `first` or
        a later one. None: it is being made."""

    def release(self) -> None:
        """Nobody needs the pieces any more."""

    def inbox(self) -> Any:
        """What gathers pieces, with `append` and `len`."""

    def install(self, pieces: Any) -> None:
        """Take a state over; it is on disk then."""


class Consensus(library.SyncObj):  # type: ignore[misc]
    """One node. post: sends a message to a name; it may get lost, come late, twice or in another
    order. clock: must go on while the machine sleeps. seats: how many nodes vote."""

    parts = Elections, Barriers, Transfers, Membership

    def __init__(
        self,
        name: str,
        journal: Journal,
        machine: Machine,
        post: Callable[[str, Message], None],
        clock: Callable[[], float],
        rng: random.Random,
        timing: type[Timing] = Timing,
        seats: int = 3,
    ) -> None:
        turn.clock = clock
        self.name, self.journal, self.machine, self.post = name, journal, machine, post
        self.clock, self.rng, self.timing = clock, rng, timing
        self.sequence = 0  # of messages that bring entries
        self.echo = (0, 0.0)  # sequence and time of the message in hand
        self.replies: list[tuple[int, str, Message]] = []  # wait for the disk: term, peer, message
        self.answer: int | None = None  # next index to answer instead of the library's
        elections, barriers, transfers, membership = self.parts
        self.elections = elections(self)
        self.barriers = barriers(self)
        self.transfers = transfers(self)
        self.membership = membership(self, seats)
        self.behind = Behind(self)
        self.copies = Copies(self)
        self._turned(0, 0)
        index, term = machine.applied
        journal.meet(index, term, machine.members)
        self.gate = Gate(self._send)
        library.SyncObj.__init__(
            self,
            Peer(name),
            [],
            transport=self.gate,
            conf=library.SyncObjConf(
                autoTick=False,
                journalFile=journal,
                pollerType="select",
                onStateChanged=self._turned,
                appendEntriesPeriod=timing.heartbeat,
                raftMinTimeout=timing.patience,
                raftMaxTimeout=timing.patience_max,
                leaderFallbackTimeout=timing.lonely,
                appendEntriesBatchSizeBytes=ENTRY_MAX + 1,
            ),
        )
        self._poller = NoPoller()
        self._SyncObj__serializer = NoDump()
        self._SyncObj__raftLastApplied = index
        self.listed: tuple[int, Members] | None = None
        self.adopt()

    def _turned(self, old: int, new: int) -> None:
        """Another role: what a leader knows of its followers is void."""
        self.floor: dict[str, int] = {}
        self.told = -1, -1  # the last entry and the last committed one, as the others were told
        self.awaited = 0  # somebody else waits until the entries up to here are committed
        self.quiet = 0.0  # since when they were not told what is committed; 0: they were
        self.barriers.turned()
        self.transfers.turned()
        self.membership.turned()

    # --- what the database calls ---

    @property
    def leads(self) -> bool:
        return bool(self._isLeader())

    @property
    def leader(self) -> str | None:
        """The name of the leader, as far as this node knows."""
        node = self._getLeader()
        return None if node is None else str(node.id)

    @property
    def takes(self) -> bool:
        """Whether there is a leader to propose to, here or elsewhere."""
        return not self.membership.holds_back() if self.leads else self.leader is not None

    def is_idle(self) -> bool:
        """Whether nothing is due before the next heartbeat."""
        done = self.journal.last == self.raftLastApplied and not self.quiet
        return done and self.elections.is_led()

    def propose(self, data: bytes) -> bool:
        """Put data into the log, here or through the leader. Returns False when there is none.
        Whether it took effect is known when it is applied."""
        if len(data) >= ENTRY_MAX:
            raise ValueError(f"an entry has less than {ENTRY_MAX} bytes")
        if not self.takes:
            return False
        if self.leads:
            self.append(DATA + data)
        else:
            self.post(str(self.leader), {"type": "propose", "data": data})
        return True

    def compact(self, keep: int = 0) -> None:
        """Drop the entries that the state on disk holds, but for `keep` and what a node needs that
        is getting a snapshot."""
        self.machine.flush()
        self.journal.drop(min([self.machine.applied[0] - keep, *self.transfers.needed()]))

    def tick(self) -> None:
        turn.clock = self.clock
        self._tell()  # first, so that leader and followers write at the same time
        self.write()  # before the library counts this node in a majority
        if not self.leads:  # the library must not see a later moment than who holds it back
            turn.clock = partial(float, self.clock())
        self.elections.hold_back()
        self._onTick(0.0)
        turn.clock = self.clock
        self.elections.forced = False
        self.membership.tend()
        self.barriers.ask_again()
        self._tell()
        if self.replies:
            self.write()
        if self.copies.asked:
            self.copies.serve()
        self.barriers.serve()

    def receive(self, peer: str, message: Message) -> None:
        turn.clock = self.clock
        self.membership.heard[peer] = self.clock()
        handler = self.HANDLERS.get(message["type"])
        if handler:
            handler(self, peer, message)

    # --- the log ---

    def append(self, command: bytes) -> None:
        self.journal.add(command, self.journal.last + 1, self.raftCurrentTerm)

    def settled(self) -> bool:
        """Whether an entry of this leader's own term is committed: only then it knows what is."""
        return bool(self.journal.term_at(self.raftCommitIndex) == self.raftCurrentTerm)

    def match(self, name: str) -> int:
        return int(self._SyncObj__raftMatchIndex.get(Peer(name), 0))

    def write(self) -> None:
        """One sync for all that came in. Only then a word about it, and none of an older term."""
        if not self.journal.clean:
            self.journal.sync()
        replies, self.replies = self.replies, []
        for term, peer, message in replies:
            if term == self.raftCurrentTerm:
                self.post(peer, message)

    def _tell(self) -> None:
        """As a leader, send what is new without waiting for the next heartbeat."""
        if self.leads and (self._has_news() or self.barriers.wants_round()):
            self.told, self.quiet = (self.journal.last, self.raftCommitIndex), 0.0
            self._SyncObj__sendAppendEntries()

    def _has_news(self) -> bool:
        """What is committed goes with the next entries, which may come at once, unless a node waits
        for it."""
        last, committed = self.told
        if self.journal.last != last:
            return True
        if self.raftCommitIndex == committed:
            return False
        now = self.clock()
        self.quiet = self.quiet or now
        return committed < self.awaited or not 0 <= now - self.quiet < self.timing.soon

    def _checkCommandsToApply(self) -> None:
        pass  # nothing goes through the library's own queue

    def _SyncObj__doApplyCommand(self, command: bytes) -> None:
        index = self.raftLastApplied + 1
        data = command[1:] if command[:1] == DATA else None
        members = self.journal.members_at(index)
        self.machine.apply(index, self.journal.term_at(index), data, members)

    def _SyncObj__onBecomeLeader(self) -> None:
        super()._SyncObj__onBecomeLeader()
        if len(self.voters) == 1:  # the library commits the first entry of the term at once
            self.write()

    def _SyncObj__generateRaftTimeout(self) -> float:
        return self.rng.uniform(self.timing.patience, self.timing.patience_max)

    def _send(self, peer: str, message: Message) -> None:
        """From the library to a peer."""
        kind = message["type"]
        if kind == "append_entries":
            if "serialized" in message:  # the log here begins too late for that peer
                # This ends the library's loop; the peer's next answer sets it back.
                self._SyncObj__raftNextIndex[Peer(peer)] = self.journal.last + 1
                self.transfers.feed(peer)
                return
            self.sequence += 1
            message["echo"] = self.sequence, self.clock()
        elif kind == "next_node_idx":
            message.update(term=self.raftCurrentTerm, echo=self.echo)
            if self.answer is not None:
                message["next_node_idx"] = self.answer
        elif kind == "request_vote":
            self.elections.votes = set()
            message["forced"] = self.elections.forced
        if kind == "append_entries" or self.journal.clean:
            self.post(peer, message)
        else:  # it speaks of a term, a vote or entries that are not on disk yet
            self.replies.append((self.raftCurrentTerm, peer, message))

    def on_append(self, peer: str, m: Message) -> None:
        if self.elections.is_behind(peer, m):
            return
        self.heard_leader(m)
        self.behind.hear(m)
        m = {key: m[key] for key in _KEYS}
        self._fit(m)
        self.gate._onMessageReceived(Peer(peer), m)
        self.answer = None
        self.adopt()

    def heard_leader(self, m: Message) -> None:
        self.elections.heard_leader()
        self.echo = m["echo"]

    def _fit(self, m: Message) -> None:
        """Leave in the message what this log lacks, so that the library cuts nothing but a
        conflict."""
        log, floor = self.journal, self.raftCommitIndex
        previous, entries = m["prevLogIdx"], m["entries"]
        if previous < floor:  # a leader has all that is committed
            entries = [entry for entry in entries if entry[1] > floor]
            previous, m["prevLogTerm"] = floor, log.term_at(floor)
        if previous <= log.last and log.term_at(previous) != m["prevLogTerm"]:
            self.answer = previous  # conflict: go back over the whole term at once
            while self.answer - 1 > floor and log.term_at(self.answer - 1) == log.term_at(previous):
                self.answer -= 1
        elif previous <= log.last:
            known = 0
            while (
                known < len(entries)
                and previous < log.last
                and log.term_at(previous + 1) == entries[known][2]
            ):
                previous, known = previous + 1, known + 1
            entries = entries[known:]
            if not entries:  # all known: the tail after it may be newer than this message
                self.answer = previous + 1
                m["commit_index"] = min(m["commit_index"], previous)
                previous = log.last
            m["prevLogTerm"] = log.term_at(previous)
        m["prevLogIdx"], m["entries"] = previous, entries

    def _on_next(self, peer: str, m: Message) -> None:
        node, following = Peer(peer), self._SyncObj__raftNextIndex
        if not self.leads or m["term"] != self.raftCurrentTerm or node not in following:
            return
        self.barriers.heard(peer, m["echo"])
        before = following[node]
        if m["reset"]:  # one step back for each burst, not one for each message of it
            m["reset"] = m["echo"][0] > self.floor.get(peer, 0)
            if m["reset"]:
                self.floor[peer] = self.sequence
        self.gate._onMessageReceived(node, m)
        lowest = max(self.match(peer) + 1, before if m["success"] else 0)
        following[node] = max(following[node], lowest)
        if m["success"]:
            self.transfers.done(peer)

    def _on_propose(self, peer: str, m: Message) -> None:
        if self.leads and not self.membership.holds_back():
            self.append(DATA + m["data"])
            self.awaited = self.journal.last

    # --- members: the newest list in the log rules, committed or not ---

    @property
    def voters(self) -> tuple[str, ...]:
        return self.journal.members()[1].voters

    def majority(self, names: Any, voters: Sequence[str] | None = None) -> bool:
        voters = voters or self.voters
        return 2 * len(set(voters) & set(names)) > len(voters)

    def adopt(self) -> None:
        if self.listed == self.journal.members():
            return
        self.listed = self.journal.members()
        voters, learners = (set(names) - {self.name} for names in self.listed[1][:2])
        for node in sorted(self.readonlyNodes, key=str):
            if node.id not in learners:
                self.gate._onReadonlyNodeDisconnected(node)
        for node in sorted(self.otherNodes, key=str):
            if node.id not in voters:
                self._SyncObj__doChangeCluster(("rem", node.id, node))
        for name in sorted(voters - {node.id for node in self.otherNodes}):
            self._SyncObj__doChangeCluster(("add", name, Peer(name)))
            self.gate._onNodeConnected(Peer(name))
        for name in sorted(learners - {node.id for node in self.readonlyNodes}):
            self.gate._onReadonlyNodeConnected(Peer(name))

    HANDLERS: dict[str, Callable[[Any, str, Message], None]] = {
        "append_entries": on_append,
        "next_node_idx": _on_next,
        "propose": _on_propose,
        "request_vote": lambda self, peer, m: self.elections.on_request(peer, m),
        "response_vote": lambda self, peer, m: self.elections.on_vote(peer, m),
        "poll": lambda self, peer, m: self.elections.on_poll(peer, m),
        "aye": lambda self, peer, m: self.elections.on_aye(peer, m),
        "term": lambda self, peer, m: self.elections.on_term(peer, m),
        "stand": lambda self, peer, m: self.elections.on_stand(peer, m),
        "piece": lambda self, peer, m: self.transfers.on_piece(peer, m),
        "more": lambda self, peer, m: self.transfers.on_more(peer, m),
        "read": lambda self, peer, m: self.barriers.on_read(peer, m),
        "granted": lambda self, peer, m: self.barriers.on_granted(peer, m),
        "copies": lambda self, peer, m: self.copies.on_copies(peer, m),
        "end": lambda self, peer, m: self.barriers.on_end(peer, m),
        "wish": lambda self, peer, m: self.membership.on_wish(peer, m),
        "ends": lambda self, peer, m: self.barriers.on_ends(peer, m),
    }
