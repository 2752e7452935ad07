"""The payload of a data entry: a batch of calls from one node, and their timestamp.

Format: session (8 bytes), number (8), floor (8), time (8, ns since 1970), then each call as its
size (4) and its bytes. A session is one run of a node, and numbers its batches. Every batch below
`floor` has been applied or abandoned. The highest bit of `session` is 0; 1 is reserved for future
formats.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import NamedTuple

from velocity._core.codec import sized_join, sized_split
from velocity._core.errors import CorruptionError

_HEAD = struct.Struct("<QQQq")


class CallBatch(NamedTuple):
    session: int
    number: int
    floor: int
    time: int
    calls: Sequence[bytes]


def pack(batch: CallBatch) -> bytes:
    return sized_join(_HEAD.pack(*batch[:-1]), batch.calls)


def unpack(data: bytes) -> CallBatch:
    """Decode a batch. Raises CorruptionError if it is malformed or has a newer format."""
    if data[7:8] >= b"\x80":
        raise CorruptionError(
            "the Raft log has an entry in the format of a newer release. Upgrade this node"
        )
    calls = sized_split(data, _HEAD.size)
    if calls is None:
        raise CorruptionError("the Raft log has a truncated or malformed entry")
    return CallBatch._make((*_HEAD.unpack_from(data), calls))
