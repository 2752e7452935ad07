"""The payload of a data entry: a batch of calls from one node, and their timestamp.

Format: session (8 bytes), number (8), floor (8), time (8, ns since 1970), then each call as its
size (4) and its bytes. A session is one run of a node, and numbers its batches. Every batch below
`floor` has been applied or abandoned. From protocol version 2 on, the highest bit of `session` is
set, and the version (1 byte) follows the time. From version 3 on, the deadline (8, ns since 1970)
and the number of fences (8) follow the version.

The leader stores the deadline as its own time plus what remains on its steady clock, so skew and
steps of the wall clocks have no effect.
"""

import math
import struct
from collections.abc import Sequence
from typing import NamedTuple

from velocity._core.codec import sized_join, sized_split
from velocity._core.errors import CorruptionError
from velocity.py.cluster.raft.capabilities import FENCES, VERSIONED_ENTRIES
from velocity.py.cluster.raft.versions import VERSION

NO_DEADLINE = (1 << 63) - 1
KEY_SIZE = 16  # the first bytes, which are the same in all copies of a batch

_HEAD = struct.Struct("<QQQq")
_TIME = struct.Struct("<q")  # the last field of the head
_LIMITS = struct.Struct("<qQ")
_LIMITS_AT = _HEAD.size + 1
_VERSIONED = 1 << 63


class CallBatch(NamedTuple):
    session: int
    number: int
    floor: int
    time: int
    calls: Sequence[bytes]
    version: int = VERSION  # the protocol version, which defines what the calls may be
    deadline: int = NO_DEADLINE  # the batch is skipped unless `time` is before it
    fences: int = 0  # likewise if its session has more fences (state/fences.py)


def pack(batch: CallBatch) -> bytes:
    """Encode a batch of the current version."""
    session, number, floor, time, calls, version, deadline, fences = batch
    head = _HEAD.pack(session | _VERSIONED, number, floor, time)
    return sized_join(head + bytes([version]) + _LIMITS.pack(deadline, fences), calls)


def _version_of(data: bytes) -> int:
    return int.from_bytes(data[_HEAD.size : _LIMITS_AT], "little") if data[7:8] >= b"\x80" else 1


def unpack(data: bytes) -> CallBatch:
    """Decode a batch. Raises CorruptionError if it is malformed or has a newer format."""
    version = _version_of(data)
    if version > VERSION:
        raise CorruptionError(
            "the Raft log has an entry in the format of a newer release. Upgrade this node"
        )
    has_limits = FENCES.is_in(version)
    if has_limits:
        start = _LIMITS_AT + _LIMITS.size
    else:
        start = _LIMITS_AT if VERSIONED_ENTRIES.is_in(version) else _HEAD.size
    calls = sized_split(data, start) if version else None
    if calls is None:
        raise CorruptionError("the Raft log has a truncated or malformed entry")
    session, number, floor, time = _HEAD.unpack_from(data)
    limits = _LIMITS.unpack_from(data, _LIMITS_AT) if has_limits else ()
    return CallBatch(session & ~_VERSIONED, number, floor, time, calls, version, *limits)


def with_time(data: bytes, time: int, remaining: float = math.inf) -> bytes:
    """Return an encoded batch with another timestamp, and a deadline `remaining` seconds later."""
    stamp = _TIME.pack(time)
    if FENCES.is_in(_version_of(data)):  # a node of 0.4.0 proposes at the version of its replica
        deadline = min(time + int(min(remaining * 1e9, NO_DEADLINE)), NO_DEADLINE)
        stamp += data[_HEAD.size : _LIMITS_AT] + _TIME.pack(deadline)
    start = _HEAD.size - _TIME.size
    return b"".join((data[:start], stamp, data[start + len(stamp) :]))
