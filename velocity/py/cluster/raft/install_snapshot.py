"""Snapshots: the state in pieces, for a node that lacks entries which the log has dropped.

The library's own snapshot messages make a follower commit its own tail, and tell clients that lost
writes took effect. These have no commit index.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from velocity.py.cluster.raft.syncobj import Peer

Message = dict[str, Any]


@dataclass
class _Feed:
    """A snapshot on its way to a node."""

    pieces: Sequence[Any]
    at: tuple[int, int]  # index and term of its last entry
    number: int
    progress: float  # when the node took a piece last
    taken: int = 0


class Transfers:
    def __init__(self, consensus: Any) -> None:
        self.c = consensus
        self.number = consensus.rng.getrandbits(40) << 20
        # Number and pieces of the one that comes.
        self.coming: tuple[int | None, Any] = (None, None)

    def turned(self) -> None:
        self.feeds: dict[str, _Feed] = {}

    def needed(self) -> list[int]:
        """Entries that must stay for nodes that are getting a snapshot."""
        self.feeds = {name: feed for name, feed in self.feeds.items() if self._is_taken(feed)}
        return [feed.at[0] for feed in self.feeds.values()]

    def done(self, peer: str) -> None:
        if self.feeds.pop(peer, None) and not self.feeds:
            self.c.machine.release()

    def _is_taken(self, feed: _Feed) -> bool:
        return bool(self.c.clock() - feed.progress < 4 * self.c.timing.lonely)

    def feed(self, peer: str) -> None:
        c, feed = self.c, self.feeds.get(peer)
        if feed is None or not self._is_taken(feed):
            pieces = c.machine.snapshot(c.journal.first)
            if pieces is None:  # it is being made; the follower's next answer asks again
                return
            self.number += 1
            feed = _Feed(pieces, pieces.at, self.number, c.clock())
            self.feeds[peer] = feed
        c.sequence += 1
        part = min(feed.taken, len(feed.pieces) - 1)
        c.post(
            peer,
            {
                "type": "piece",
                "term": c.raftCurrentTerm,
                "echo": (c.sequence, c.clock()),
                "number": feed.number,
                "part": part,
                "parts": len(feed.pieces),
                "data": feed.pieces[part],
                "at": feed.at,
            },
        )

    def on_piece(self, peer: str, m: Message) -> None:
        c = self.c
        if c.elections.is_behind(peer, m):
            return
        c.heard_leader(m)
        leader = {"type": "append_entries", "term": m["term"], "commit_index": 0}
        # A heartbeat that says nothing about the log.
        c.gate._onMessageReceived(Peer(peer), dict(leader))
        if self.coming[0] != m["number"]:
            self.coming = m["number"], c.machine.inbox()
        pieces = self.coming[1]
        if m["part"] == len(pieces):
            pieces.append(m["data"])
        if len(pieces) < m["parts"]:
            more = {"type": "more", "term": m["term"], "number": m["number"], "part": len(pieces)}
            c.post(peer, more)
            return
        index, term = m["at"]
        if index > c.raftCommitIndex:
            # It is on disk at once. After a crash from here on `meet` puts the log right.
            c.machine.install(pieces)
            c.journal.meet(index, term, c.machine.members)
            c._SyncObj__raftLastApplied = index
        self.coming = None, None
        # The library takes the commit index from this, and answers.
        leader.update(
            commit_index=index, prevLogIdx=index, prevLogTerm=term, entries=[], echo=m["echo"]
        )
        c.on_append(peer, leader)

    def on_more(self, peer: str, m: Message) -> None:
        feed = self.feeds.get(peer)
        current = self.c.leads and m["term"] == self.c.raftCurrentTerm
        if feed and current and m["number"] == feed.number:
            forward, feed.taken = m["part"] > feed.taken, m["part"]  # back: the peer begins again
            if forward:
                feed.progress = self.c.clock()
                self.feed(peer)
