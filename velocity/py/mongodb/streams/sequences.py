"""The sequence numbers of changes, which are derived from MongoDB's cluster time.

A sequence number has 63 bits: 31 of seconds since EPOCH, 24 of the cluster time's increment, and 8
of rank. The first two make a tick. The rank separates the writes to one collection that have the
same cluster time, which happens on different shards.
"""

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from bson import Timestamp

from velocity._core.errors import StorageError

EPOCH = 1_700_000_000
SECONDS_MAX = 1 << 31
TICKS_PER_SECOND = 1 << 24
RANKS = 1 << 8
END = 1 << 63  # a position after all changes of a batch

_TOKEN = re.compile("82([0-9A-F]{8})([0-9A-F]{8})")


class Place(NamedTuple):
    """The place of a change in the order of its collection's changes."""

    sequence: int
    position: int = END

    @property
    def next_tick(self) -> int:
        """The first tick that can have later changes."""
        return (self.sequence + (self.position == END)) // RANKS


def before(tick: int) -> Place:
    """Return the place between the changes of a tick and all earlier ones."""
    return Place(tick * RANKS - 1)


def tick_of(time: Timestamp) -> int:
    """Raises StorageError if the time does not fit, because the order would be wrong."""
    seconds = time.time - EPOCH
    if not 0 <= seconds < SECONDS_MAX or time.inc >= TICKS_PER_SECOND:
        raise StorageError(
            "MongoDB's cluster time must be between the years 2024 and 2090 with an increment "
            f"below {TICKS_PER_SECOND}, got {time}. Check the clocks of the servers"
        )
    return seconds * TICKS_PER_SECOND + time.inc


def time_of(tick: int) -> Timestamp:
    seconds, increment = divmod(tick, TICKS_PER_SECOND)
    return Timestamp(EPOCH + seconds, increment)


def time_of_token(token: Mapping[str, Any]) -> Timestamp:
    """Return the cluster time that a resume token starts with.

    Nothing else reports how far an idle stream has read. The format is not documented, so any
    other is rejected.
    """
    match = _TOKEN.match(str(token.get("_data")))
    if match is None:
        raise StorageError(f"MongoDB's resume token has an unknown format: {token!r:.80}")
    return Timestamp(int(match[1], 16), int(match[2], 16))


class Numbering:
    """Assigns places to the changes of one collection, in the order of the change stream.

    That order is the same in every stream, so one that starts at any tick assigns the same places.
    If a tick has more batches than ranks, the last ones count as one batch. They are bulk writes,
    because MongoDB puts the single writes of a tick first.
    """

    def __init__(self) -> None:
        self._last = Place(-1)
        self._transaction: object = None

    def place(self, tick: int, transaction: object) -> Place:
        """Return the place of the next change. `transaction` is None for a single write."""
        sequence, position = self._last
        if tick != sequence // RANKS:
            self._last = Place(tick * RANKS, 0)
        elif (transaction and transaction == self._transaction) or sequence % RANKS == RANKS - 1:
            self._last = Place(sequence, position + 1)
        else:
            self._last = Place(sequence + 1, 0)
        self._transaction = transaction
        return self._last
