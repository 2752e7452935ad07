"""Sends large messages in fragments, so that heartbeats and votes pass them on a slow link.

Nothing can pass data that is already in the network's buffers. So the receiver acknowledges each
fragment, and the sender limits what it has in flight (congestion.py). A link can become slow at any
time, so fragments and their acknowledgements also count as heartbeats and responses.

A message continues after a lost fragment. If its last fragment has been sent by then, it is lost as
any other message can be.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from velocity._core.loggers import logger
from velocity.py.cluster.raft.congestion import DELAY_RATIO, LinkEstimate
from velocity.py.cluster.raft.log import DATA
from velocity.py.cluster.raft.messages import Kind, Message, pack, unpack
from velocity.py.runtime.threads import no_op

if TYPE_CHECKING:
    from velocity.py.cluster.raft.consensus import Consensus


WINDOW_PARTS = 4  # a window has at least this many fragments
PROBE_HEAD = 64  # bytes of a probe besides its padding, at most


@dataclass(eq=False)
class Transfer:
    """A large message."""

    message: Message
    payload: bytes
    number: int
    term: int  # it is abandoned in the next one
    on_sent: Callable[[], object] = no_op  # called after its last fragment
    offset: int = 0  # of the next fragment


class _Fragment(NamedTuple):
    sequence: int
    size: int
    sent_at: float
    transfer: Transfer


class _Link:
    """The transfers to one peer."""

    def __init__(self) -> None:
        self.queue: deque[Transfer] = deque()  # those with unsent fragments
        self.in_flight: deque[_Fragment] = deque()
        self.in_flight_size = 0
        self.sample: _Fragment | None = None  # an empty fragment that measures the round trip
        self.sent_at = 0.0
        self.rewound_at = 0  # the last sequence before the current transfer went back

    def transfers(self) -> list[Transfer]:
        return list(dict.fromkeys([*(each.transfer for each in self.in_flight), *self.queue]))


class Fragments:
    def __init__(self, consensus: Consensus) -> None:
        self.c = consensus
        self.links: defaultdict[str, _Link] = defaultdict(_Link)  # only those in recent use
        self._estimates: defaultdict[str, LinkEstimate] = defaultdict(
            lambda: LinkEstimate(consensus.timing)
        )
        # Numbers transfers and fragments, differently in each run of the node.
        self._sequence = consensus.snapshots.number
        self._incoming: dict[str, tuple[int, bytearray]] = {}  # by peer, a number and its payload
        self._leader_end = 0, 0  # a term, and its leader's last index after a forwarded proposal

    # --- measuring the links ---

    def on_response(self, peer: str, sent_at: float, arrived_at: float) -> None:
        """Take the round trip from a response, unless fragments may have delayed it."""
        estimate = self._estimates[peer]
        if sent_at >= estimate.loaded_at and self.c.is_leader:
            estimate.add_round_trip(self.c.clock(), arrived_at - sent_at)
            self._probe(peer)

    def _probe(self, peer: str) -> None:
        """Measure the bandwidth of a long link, so that its first large message need not wait."""
        if self._estimates[peer].lacks_bandwidth() and not self.links[peer].transfers():
            padding = bytes(self.c.timing.fragment_size - PROBE_HEAD)
            self._begin(peer, {"type": Kind.KEEPALIVE, "data": padding})

    def _leader_fields(self, peer: str) -> Message:
        """Return what a leader adds to its fragments and acknowledgements."""
        if not self.c.is_leader:
            return {}
        return {"leads": self.c.term, "round_trip": self._estimates[peer].round_trip}

    def _on_leader_fields(self, peer: str, m: Message) -> None:
        c = self.c
        if m.get("leads") == c.term and peer == c.leader:
            c.election.on_leader_contact(m)
            c.follow(peer, c.term)
            self._estimates[peer].set_round_trip(m.get("round_trip", 0.0))
            self._probe(peer)

    # --- on the sender ---

    def send(
        self, peer: str, message: Message, size: int, on_sent: Callable[[], object] = no_op
    ) -> None:
        """Send a message with `size` bytes of data. If a part of it has to wait, `on_sent` is
        called when that has been sent."""
        if size > self.c.timing.fragment_size:
            self._begin(peer, message).on_sent = on_sent
        else:
            self.c.send(peer, message)

    def _begin(self, peer: str, message: Message) -> Transfer:
        self._sequence += 1
        transfer = Transfer(message, pack(message), self._sequence, self.c.term)
        self.links[peer].queue.append(transfer)
        self._fill_window(peer, self.links[peer])
        return transfer

    def unsent(self, peer: str, kind: str) -> Message | None:
        """Return a message of this kind whose last fragment has not been sent."""
        found = self._messages(self.links[peer].queue, kind) if peer in self.links else ()
        return found[0] if found else None

    def unacknowledged(self, peer: str, kind: str) -> list[Message]:
        """Return the messages of this kind that may still be on their way."""
        return self._messages(self.links[peer].transfers(), kind) if peer in self.links else []

    def _messages(self, transfers: Iterable[Transfer], kind: str) -> list[Message]:
        current = (each.message for each in transfers if each.term == self.c.term)
        return [each for each in current if each["type"] == kind]

    def cancel(self, peer: str, message: Message) -> None:
        """Send no more of a message."""
        link = self.links[peer]
        link.queue = deque(each for each in link.queue if each.message is not message)

    def tick(self) -> None:
        """Forget unused links, and request the acknowledgements that may have been lost."""
        c = self.c
        for peer, link in list(self.links.items()):
            if 0 <= c.clock() - link.sent_at < c.timing.election_timeout * DELAY_RATIO:
                continue
            transfers = link.queue or link.transfers()
            is_member = peer == c.leader or peer in c.log.latest_members()[1].all
            if transfers and is_member:
                self._send_fragment(peer, link, transfers[0], 0)
            else:
                del self.links[peer]

    def on_ack(self, peer: str, m: Message) -> None:
        self._leader_end = max(self._leader_end, (m["at"][1], m["at"][0]))
        link, now = self.links.get(peer), self.c.clock()
        if link and link.sample and link.sample.sequence == m["sequence"]:
            self.on_response(peer, link.sample.sent_at, now)
        self._on_leader_fields(peer, m)
        if m["at"][1] == self.c.term:
            self.c.record_contact(peer)
        if link is None:
            return
        while link.in_flight and link.in_flight[0].sequence <= m["sequence"]:
            fragment = link.in_flight.popleft()
            link.in_flight_size -= fragment.size
            self._estimates[peer].loaded_at = now
            if not m["reset"]:
                self._estimates[peer].add_delivery(now, fragment.sent_at, fragment.size)
        is_current = link.queue and link.queue[0].number == m["number"]
        if m["reset"] and is_current and m["sequence"] > link.rewound_at:
            link.queue[0].offset, link.rewound_at = m["offset"], self._sequence
        self._fill_window(peer, link)

    def _fill_window(self, peer: str, link: _Link) -> None:
        c, estimate = self.c, self._estimates[peer]
        window = estimate.window(c.clock())
        size = min(window // WINDOW_PARTS, c.timing.fragment_size)
        while link.queue and window - link.in_flight_size >= size:
            transfer = link.queue[0]
            if transfer.term != c.term:
                link.queue.popleft()
                continue
            if estimate.lacks_round_trip(c.clock()) and self.c.is_leader:
                if link.in_flight:
                    return  # the sample must not wait behind them
                link.sample = self._send_fragment(peer, link, transfer, 0)
                estimate.sampled_at = c.clock()
            self._send_fragment(peer, link, transfer, size)
            if transfer.offset >= len(transfer.payload):
                link.queue.popleft().on_sent()

    def _send_fragment(self, peer: str, link: _Link, transfer: Transfer, size: int) -> _Fragment:
        """Send up to `size` more bytes."""
        self._sequence += 1
        data = transfer.payload[transfer.offset : transfer.offset + size]
        head = Message(number=transfer.number, sequence=self._sequence, offset=transfer.offset)
        transfer.offset += len(data)
        link.sent_at = self.c.clock()
        fragment = _Fragment(self._sequence, len(data), link.sent_at, transfer)
        if data:
            link.in_flight.append(fragment)
            link.in_flight_size += len(data)
        head.update(self._leader_fields(peer))
        self.c.send(
            peer, {"type": Kind.FRAGMENT, **head, "size": len(transfer.payload), "data": data}
        )
        return fragment

    # --- large proposals, each identified by a prefix of its data ---

    def may_commit(self, prefix: bytes) -> bool:
        """Whether a proposal is on its way to the leader, or may be in a log and not applied."""
        c, start = self.c, DATA + prefix
        if self._forwarded(prefix) or c.log.last_position < max(self._leader_end, (c.term, 0)):
            return True
        unapplied = c.log.entries_from(c.last_applied + 1)
        return any(each.command.startswith(start) for each in unapplied)

    def withdraw(self, prefix: bytes) -> None:
        """Stop forwarding a proposal."""
        for peer, message in self._forwarded(prefix):
            self.cancel(peer, message)

    def _forwarded(self, prefix: bytes) -> list[tuple[str, Message]]:
        return [
            (peer, message)
            for peer in self.links
            for message in self.unacknowledged(peer, Kind.PROPOSE)
            if message["data"].startswith(prefix)
        ]

    # --- on the receiver ---

    def on_fragment(self, peer: str, m: Message) -> None:
        c, index = self.c, 0
        self._on_leader_fields(peer, m)
        if m["data"]:  # unlike empty ones, these stop if the peer receives nothing
            self._estimates[peer].loaded_at = c.clock()
            c.record_contact(peer)
        if peer not in self._incoming or self._incoming[peer][0] != m["number"]:
            self._incoming[peer] = m["number"], bytearray()
        payload = self._incoming[peer][1]
        has_gap = m["offset"] > len(payload)
        if not has_gap:
            payload += m["data"][len(payload) - m["offset"] :]
        if len(payload) >= m["size"]:
            del self._incoming[peer]
            self._deliver(peer, bytes(payload))  # first, so that its reply arrives first
            index = c.log.last_index if c.is_leader else 0
        head = Message(number=m["number"], sequence=m["sequence"], offset=len(payload))
        head.update(self._leader_fields(peer))
        c.send(peer, {"type": Kind.FRAGMENT_ACK, **head, "reset": has_gap, "at": (index, c.term)})

    def _deliver(self, peer: str, payload: bytes) -> None:
        try:
            message = unpack(payload)
        except ValueError as error:
            logger.warning("invalid message from node %r: %s", peer, error)
        else:
            self.c.receive(peer, message)
