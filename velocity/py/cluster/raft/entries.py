"""The payload of a data entry: a batch of calls from one node, and their timestamp.

Format: session (8 bytes), number (8), floor (8), time (8, ns since 1970), then each call as its
size (4) and its bytes. A session is one run of a node, and numbers its batches. Every batch below
`floor` has been applied or abandoned. From protocol version 2 on, the highest bit of `session` is
set, and the version (1 byte) follows the time.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import NamedTuple

from velocity._core.codec import sized_join, sized_split
from velocity._core.errors import CorruptionError

NEWEST_VERSION = 3

_HEAD = struct.Struct("<QQQq")
_TIME = struct.Struct("<q")  # the last field of the head
_VERSIONED = 1 << 63


class CallBatch(NamedTuple):
    session: int
    number: int
    floor: int
    time: int
    calls: Sequence[bytes]
    version: int = 1  # the protocol version, which defines what the calls may be


def pack(batch: CallBatch) -> bytes:
    session, number, floor, time, calls, version = batch
    if version == 1:
        return sized_join(_HEAD.pack(session, number, floor, time), calls)
    head = _HEAD.pack(session | _VERSIONED, number, floor, time)
    return sized_join(head + bytes([version]), calls)


def unpack(data: bytes) -> CallBatch:
    """Decode a batch. Raises CorruptionError if it is malformed or has a newer format."""
    versioned = data[7:8] >= b"\x80"
    version = int.from_bytes(data[_HEAD.size : _HEAD.size + 1], "little") if versioned else 1
    if version > NEWEST_VERSION:
        raise CorruptionError(
            "the Raft log has an entry in the format of a newer release. Upgrade this node"
        )
    calls = sized_split(data, _HEAD.size + versioned) if version else None
    if calls is None:
        raise CorruptionError("the Raft log has a truncated or malformed entry")
    session, number, floor, time = _HEAD.unpack_from(data)
    return CallBatch(session & ~_VERSIONED, number, floor, time, calls, version)


def with_time(data: bytes, time: int) -> bytes:
    """Return an encoded batch with another timestamp."""
    return b"".join((data[: _HEAD.size - _TIME.size], _TIME.pack(time), data[_HEAD.size :]))
