"""Streamed Raft snapshots: the sender writes no file, and the receiver stores the data once.

A stream has the sender's disk usage, the blocks of a backup of its replica, and the records of its
eventual collections. docs/internals/wire-protocol.md specifies the bytes.
"""

import shutil
import struct
from collections.abc import Iterator, Sequence
from itertools import accumulate, pairwise
from typing import Any

from velocity._core.engine import Engine, stream_backup
from velocity._core.errors import CorruptionError
from velocity.py.cluster.state.eventual import EventualDatabase
from velocity.py.cluster.state.eventual_snapshot import (
    Head,
    Installation,
    Internal,
    Range,
    Record,
    records_of,
)
from velocity.py.cluster.state.last_write_wins import Merger
from velocity.py.cluster.state.replica import Replica
from velocity.py.cluster.state.replica_backend import ReplicaLoader
from velocity.py.cluster.state.snapshot_source import SnapshotSource
from velocity.py.wire.values import decode_value, encode_value

USAGE, BLOCK, HEAD, RANGE, INTERNAL = range(5)  # the kinds of frames
_SIZES = struct.Struct("<II")  # of a frame's values, and of its attachments together
# The old replica is kept if the free space is this multiple of the snapshot's, plus these bytes.
SPACE_FACTOR, SPACE_MARGIN = 1.5, 64 << 20


def _frame(kind: int, values: Sequence[Any], attachments: Sequence[bytes] = ()) -> bytes:
    sizes = [*map(len, attachments)]
    head = encode_value([kind, [*values], sizes])
    return b"".join([_SIZES.pack(len(head), sum(sizes)), head, *attachments])


def _frame_of(record: Record) -> bytes:
    if isinstance(record, Head):
        numbers = [[name, number] for name, (number, _) in record.layout.items()]
        metadata = [each for _, each in record.layout.values()]
        return _frame(HEAD, [record.applied, record.members, numbers], metadata)
    if isinstance(record, Range):
        return _frame(RANGE, record[:-1], record.writes)
    return _frame(INTERNAL, record)


def _record_of(kind: int, values: list[Any], attachments: list[bytes]) -> Record:
    if kind == HEAD:
        applied, members, numbers = values
        layout = {name: (number, each) for (name, number), each in zip(numbers, attachments)}
        return Head(applied, members, layout)
    return Range._make([*values, attachments]) if kind == RANGE else Internal(*values)


def _disk_usage(engine: Engine) -> int:
    return int(engine.stats()["disk_usage"])


def write_stream(
    out: SnapshotSource, replica: Engine, eventual: EventualDatabase, follows_feed: bool
) -> bool:
    """Write a snapshot. Returns False if writes to the replica have ended it (`stream_backup`)."""

    def write_block(block: bytes) -> None:
        out.write(_frame(BLOCK, [], [block]))

    out.write(_frame(USAGE, [_disk_usage(replica), _disk_usage(eventual.engine)]))
    if not stream_backup(replica, write_block, follows_feed):
        return False
    for record in records_of(eventual):
        out.write(_frame_of(record))
    return True


class StreamSink:
    """Builds a new replica from a stream, and merges its eventual collections.

    With `lacks_space` it discards the old replica first, whatever the file system reports.
    """

    def __init__(self, replica: Replica, merger: Merger, lacks_space: bool) -> None:
        self._replica, self._eventual, self._lacks_space = replica, merger.db, lacks_space
        self._loader = ReplicaLoader(replica.directory)
        self._installation = Installation(merger)
        self._buffer = bytearray()  # the start of a frame
        self._uncompressed = 0  # bytes that have arrived since `_compress`

    def append(self, chunk: bytes) -> None:
        self._buffer += chunk
        for kind, values, attachments in self._complete_frames():
            if kind == USAGE:
                self._make_space(*values)
            elif kind == BLOCK:
                self._loader.add(*attachments)
            else:
                self._installation.add(_record_of(kind, values, attachments))
        self._uncompressed += len(chunk)
        if self._uncompressed > self._free_space():
            self._compress()

    def _free_space(self) -> int:
        return shutil.disk_usage(self._replica.directory).free

    def _compress(self) -> None:
        """The sender's files may be compressed. An engine leaves recent data as it is written."""
        self._uncompressed = 0
        if self._loader.is_complete:
            self._eventual.engine.compact()
        else:
            self._loader.compact()

    def _complete_frames(self) -> Iterator[tuple[int, list[Any], list[bytes]]]:
        while len(self._buffer) >= _SIZES.size:
            head_size, attached_size = _SIZES.unpack_from(self._buffer)
            start = _SIZES.size + head_size
            if len(self._buffer) < start + attached_size:
                return
            frame = bytes(self._buffer[: start + attached_size])
            del self._buffer[: len(frame)]
            kind, values, sizes = decode_value(frame[_SIZES.size : start])
            bounds = pairwise(accumulate(sizes, initial=start))
            yield kind, values, [frame[begin:end] for begin, end in bounds]

    def _make_space(self, replicated: int, eventual: int) -> None:
        """Discard the old replica unless the sender's data fits besides it."""
        growth = replicated + max(0, eventual - _disk_usage(self._eventual.engine))
        if self._lacks_space or self._free_space() < SPACE_FACTOR * growth + SPACE_MARGIN:
            self._replica.discard()

    def install(self) -> None:
        if self._buffer or not self._loader.is_complete:
            raise CorruptionError("the snapshot from the leader is truncated")
        self._installation.finish()
        self._eventual.flush()
        self._replica.install_staged()

    def close(self) -> None:
        self._loader.close()
