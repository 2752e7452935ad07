"""The entries of the channels of one process. The caller holds a lock."""

from collections import Counter, defaultdict
from http import HTTPStatus
from time import monotonic
from typing import Any, NamedTuple

from velocity.py.colonyos.server.protocol.errors import RequestError, bad_request
from velocity.py.colonyos.server.waiting.quota import Quota
from velocity.py.colonyos.server.waiting.waits import Wait

ENTRIES_MAX = 10_000  # per channel
RATE, BURST = 100, 500  # entries per second, and at once, per process


class Entry(NamedTuple):
    sender: str
    sequence: int
    size: int  # bytes of memory
    json: dict[str, Any]


class Channel:
    def __init__(self) -> None:
        self.by_position: list[Entry] = []
        self.by_arrival: list[Entry] = []  # subscribers keep an index into it instead of a queue
        self.subscribers: set[Wait] = set()
        self.warned: set[str] = set()  # the readers that know of lost entries
        self._highest: dict[str, int] = {}  # sequence numbers, by sender

    def add(self, entry: Entry) -> None:
        """Insert the entry before its sender's first with a higher number, or else at the end."""
        position = len(self.by_position)
        if entry.sequence >= self._highest.get(entry.sender, entry.sequence):
            self._highest[entry.sender] = entry.sequence
        else:
            for at in reversed(range(position)):
                other = self.by_position[at]
                if other.sender == entry.sender:
                    if other.sequence <= entry.sequence:
                        break
                    position = at
        self.by_position.insert(position, entry)
        self.by_arrival.append(entry)


class ProcessChannels:
    def __init__(self, colony: str, memory: Quota) -> None:
        self.by_name: defaultdict[str, Channel] = defaultdict(Channel)
        self.closed_by: RequestError | None = None
        self._colony, self._memory = colony, memory
        self._sizes: Counter[str] = Counter()  # by sender
        self._allowance, self._updated = float(BURST), monotonic()

    def append(self, name: str, entry: Entry) -> None:
        """Raises RequestError at a limit."""
        channel, now = self.by_name[name], monotonic()
        if len(channel.by_arrival) >= ENTRIES_MAX:
            raise bad_request(f"channel {name!r:.80} is full: the limit is {ENTRIES_MAX} entries")
        self._allowance = min(BURST, self._allowance + (now - self._updated) * RATE)
        self._updated = now
        if self._allowance < 1:
            raise RequestError(
                HTTPStatus.TOO_MANY_REQUESTS,
                f"rate limit exceeded: a process can append {RATE} entries per second",
            )
        self._memory.take((self._colony, entry.sender), entry.size)
        self._allowance -= 1
        self._sizes[entry.sender] += entry.size
        channel.add(entry)

    def close(self, reason: RequestError) -> None:
        self.closed_by = reason
        for sender, size in self._sizes.items():
            self._memory.release((self._colony, sender), size)
