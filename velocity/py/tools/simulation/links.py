"""Links with a limited rate, on which a message waits for those before it."""

from collections import defaultdict, deque
from typing import Any

Link = tuple[str, str]  # sender and receiver
Packet = tuple[str, str, dict[str, Any]]  # the same, and a message
OVERHEAD = 60  # bytes of a message without its data


class SlowLinks:
    """`rates` has the bytes per second of each link that is slow."""

    def __init__(self) -> None:
        self.rates: dict[Link, float] = {}
        self._queues: defaultdict[Link, deque[tuple[float, Packet]]] = defaultdict(deque)

    def add(self, packet: Packet, sent: float) -> None:
        """Queue a packet that leaves its node at this time."""
        link, message = packet[:2], packet[2]
        queue = self._queues[link]
        start = max(sent, queue[-1][0]) if queue else sent
        parts = message.get("data"), *(entry[0] for entry in message.get("entries", ()))
        size = OVERHEAD + sum(len(part) for part in parts if isinstance(part, bytes))
        queue.append((start + size / self.rates.get(link, float("inf")), packet))

    def arrivals(self, now: float) -> list[Packet]:
        """Remove and return the packets that have arrived."""
        packets = []
        for queue in self._queues.values():
            while queue and queue[0][0] <= now:
                packets.append(queue.popleft()[1])
        return packets
