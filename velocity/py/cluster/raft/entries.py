"""Entries of the log that hold calls: several of one node together, with the time they happen at.

Format: session (8), number (8), floor (8), time (8, ns since 1970), then each call as its size (4)
and its bytes. A session is one life of a node, and numbers its entries. Below floor all are applied
or given up. The highest bit of session is 0. It is 1 in formats that are still to come.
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


def pack(entry: CallBatch) -> bytes:
    return sized_join(_HEAD.pack(*entry[:-1]), entry.calls)


def unpack(data: bytes) -> CallBatch:
    """Raises CorruptionError for what is none."""
    if data[7:8] >= b"\x80":
        raise CorruptionError("a newer release wrote the replicated log: upgrade this node")
    calls = sized_split(data, _HEAD.size)
    if calls is None:
        raise CorruptionError("an entry of the replicated log is not whole")
    return CallBatch._make((*_HEAD.unpack_from(data), calls))
