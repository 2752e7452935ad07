"""Sends large messages in fragments, so that heartbeats and votes pass them on a slow link.

Nothing can pass data that is already in the network's buffers. So the receiver acknowledges each
fragment, and the sender has only as much in flight as the link has just delivered in a fraction of
the election timeout. A message continues after a lost fragment. If its last fragment has been sent
by then, it is lost as any other message can be.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING

from velocity._core.loggers import logger
from velocity.py.cluster.raft import capabilities
from velocity.py.cluster.raft.log import DATA
from velocity.py.cluster.raft.messages import Kind, Message, pack, unpack
from velocity.py.runtime.threads import no_op

if TYPE_CHECKING:
    from velocity.py.cluster.raft.consensus import Consensus


DELAY_RATIO = 0.2  # of the election timeout; how long fragments may delay another message
FRAGMENT_MAX = 512 << 10  # bytes, on a fast link


@dataclass(eq=False)
class Transfer:
    """A large message."""

    message: Message
    payload: bytes
    number: int
    term: int  # it is abandoned in the next one
    on_sent: Callable[[], object] = no_op  # called after its last fragment
    offset: int = 0  # of the next fragment


class _Link:
    """The transfers to one peer."""

    def __init__(self) -> None:
        self.queue: deque[Transfer] = deque()  # those with unsent fragments
        self.in_flight: deque[tuple[int, int, Transfer]] = deque()  # sequence and size of each
        self.delivered: deque[tuple[float, int]] = deque()  # time and size of recent fragments
        self.sent_at = 0.0
        self.rewound_at = 0  # the last sequence before the current transfer went back

    def delivered_since(self, time: float) -> int:
        while self.delivered and self.delivered[0][0] < time:
            self.delivered.popleft()
        return sum(size for _, size in self.delivered)

    def transfers(self) -> list[Transfer]:
        return [*(transfer for _, _, transfer in self.in_flight), *self.queue]


class Fragments:
    def __init__(self, consensus: Consensus) -> None:
        self.c = consensus
        self.links: defaultdict[str, _Link] = defaultdict(_Link)  # only those in recent use
        # Numbers transfers and fragments, differently in each run of the node.
        self._sequence = consensus.snapshots.number
        self._incoming: dict[str, tuple[int, bytearray]] = {}  # by peer, a number and its payload
        self._leader_end = 0, 0  # a term, and its leader's last index after a forwarded proposal

    # --- on the sender ---

    def send(
        self, peer: str, message: Message, size: int, on_sent: Callable[[], object] = no_op
    ) -> None:
        """Send a message with `size` bytes of data. If a part of it has to wait, `on_sent` is
        called when that has been sent."""
        c = self.c
        if size <= c.timing.fragment_size or not capabilities.FRAGMENTS.is_in(
            c.log.latest_members()[1].version
        ):
            c.send(peer, message)
            return
        self._sequence += 1
        link, transfer = self.links[peer], Transfer(message, pack(message), self._sequence, c.term)
        link.queue.append(transfer)
        self._fill_window(peer, link)
        transfer.on_sent = on_sent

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
        link = self.links.get(peer)
        if link is None:
            return
        while link.in_flight and link.in_flight[0][0] <= m["sequence"]:
            _, size, _ = link.in_flight.popleft()
            if not m["reset"]:
                link.delivered.append((self.c.clock(), size))
        is_current = link.queue and link.queue[0].number == m["number"]
        if m["reset"] and is_current and m["sequence"] > link.rewound_at:
            link.queue[0].offset, link.rewound_at = m["offset"], self._sequence
        self._fill_window(peer, link)

    def _fill_window(self, peer: str, link: _Link) -> None:
        c, least = self.c, self.c.timing.fragment_size
        window = least + link.delivered_since(c.clock() - c.timing.election_timeout * DELAY_RATIO)
        size = min(window // 2, FRAGMENT_MAX)
        room = window - sum(each[1] for each in link.in_flight)
        while link.queue and room >= least // 2:
            transfer = link.queue[0]
            if transfer.term != c.term:
                link.queue.popleft()
                continue
            room -= self._send_fragment(peer, link, transfer, min(size, room))
            if transfer.offset >= len(transfer.payload):
                link.queue.popleft().on_sent()

    def _send_fragment(self, peer: str, link: _Link, transfer: Transfer, size: int) -> int:
        """Send up to `size` more bytes, and return their number."""
        self._sequence += 1
        data = transfer.payload[transfer.offset : transfer.offset + size]
        head = Message(number=transfer.number, sequence=self._sequence, offset=transfer.offset)
        transfer.offset += len(data)
        link.sent_at = self.c.clock()
        if data:
            link.in_flight.append((self._sequence, len(data), transfer))
        self.c.send(
            peer, {"type": Kind.FRAGMENT, **head, "size": len(transfer.payload), "data": data}
        )
        return len(data)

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
        c.send(peer, {"type": Kind.FRAGMENT_ACK, **head, "reset": has_gap, "at": (index, c.term)})

    def _deliver(self, peer: str, payload: bytes) -> None:
        try:
            message = unpack(payload)
        except ValueError as error:
            logger.warning("invalid message from node %r: %s", peer, error)
        else:
            self.c.receive(peer, message)
