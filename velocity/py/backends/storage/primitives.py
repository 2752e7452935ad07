"""Storage: the primitives that the author of a backend implements, and their records."""

from __future__ import annotations

import struct
import threading
import zlib
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from velocity._core.errors import CorruptionError
from velocity.py.embedded.metadata import pack, unpack
from velocity.py.runtime.threads import released_on_fork

FORMAT = 1
_HEADER = struct.Struct("<BQqqq")  # FORMAT, version, created, stamp, expires
_CHECKSUM = 4  # bytes at the end: the CRC-32 of the id and of everything before


class Record(NamedTuple):
    """A stored document. Times are in nanoseconds since 1970.

    Attributes:
        stamp: The time of the last write. It rises with every write, also across a delete.
        expires: 0 if the document never expires.
    """

    id: str
    fields: dict[str, Any]
    version: int
    created: int
    stamp: int
    expires: int

    def is_live(self, now: int) -> bool:
        """Whether the document has not expired at that time."""
        return not self.expires or self.expires > now

    def to_bytes(self) -> bytes:
        """Encode everything but the id, in the format of docs/internals/formats.md."""
        header = _HEADER.pack(FORMAT, self.version, self.created, self.stamp, self.expires)
        data = header + pack(self.fields)
        return data + _checksum(self.id, data)

    @classmethod
    def from_bytes(cls, id: str, data: bytes) -> Record:
        """Decode the result of `to_bytes`. Raises CorruptionError."""
        try:
            format, *numbers = _HEADER.unpack_from(data)
            if format != FORMAT:
                raise ValueError(f"format version {format} is unknown: written by a newer version")
            if data[-_CHECKSUM:] != _checksum(id, data[:-_CHECKSUM]):
                raise ValueError("checksum mismatch")
            return cls(id, unpack(data[_HEADER.size : -_CHECKSUM]), *numbers)
        except (ValueError, struct.error) as error:
            raise CorruptionError(f"document {id!r} cannot be read: {error}") from None


def _checksum(id: str, data: bytes) -> bytes:
    return zlib.crc32(data, zlib.crc32(id.encode())).to_bytes(_CHECKSUM, "little")


class CatalogEntry(NamedTuple):
    """A stored collection.

    Attributes:
        number: Identifies the collection. It is never reused, even after a drop.
        level: The consistency level, 0 to 3.
        metadata: The schema and the index definitions. The storage does not interpret them.
        change_count: 0 at first; see `Change.stamp`.
    """

    name: str
    number: int
    level: int
    metadata: bytes
    change_count: int


@dataclass
class Change:
    """The conditions and writes of a commit in one collection.

    Attributes:
        number: Condition: the collection with this number exists.
        metadata: Condition: the collection has this metadata.
        max_change_count: Condition, unless None: its change count is at most this.
        stamps: Condition: each id has a record with this stamp, expired or not; 0 means that it has
            none. Includes the ids of `puts` and `deletes`.
        puts: The records to insert or replace.
        deletes: The ids of the records to delete.
        stamp: Unless 0, the change count becomes max(change_count + 1, stamp).
        new_metadata: Unless None, it replaces the metadata.
    """

    number: int
    metadata: bytes
    max_change_count: int | None = None
    stamps: dict[str, int] = field(default_factory=dict)
    puts: list[Record] = field(default_factory=list)
    deletes: list[str] = field(default_factory=list)
    stamp: int = 0
    new_metadata: bytes | None = None

    def holds(self, entry: CatalogEntry | None, stamps: Mapping[str, int]) -> bool:
        """Evaluate the conditions, given the collection's entry and the stamps of its records."""
        return (
            entry is not None
            and entry.metadata == self.metadata
            and (self.max_change_count is None or entry.change_count <= self.max_change_count)
            and all(stamps.get(id, 0) == stamp for id, stamp in self.stamps.items())
        )

    def applied_to(self, entry: CatalogEntry) -> CatalogEntry:
        """Return the collection's entry as it is after the commit."""
        if self.stamp:
            entry = entry._replace(change_count=max(entry.change_count + 1, self.stamp))
        return entry if self.new_metadata is None else entry._replace(metadata=self.new_metadata)


class Storage(ABC):
    """Records by collection number and id. Any thread, and a forked child, may call any method.

    Arguments have been validated. A collection that does not exist has no records. Expired records
    are returned like others. Failures raise StorageError or UnavailableError.
    """

    def __init__(self) -> None:
        self._write_lock = released_on_fork(threading.RLock())

    @abstractmethod
    def catalog(self) -> Iterable[CatalogEntry]:
        """Return all collections, in any order."""

    @abstractmethod
    def add_entry(self, name: str, level: int, metadata: bytes) -> bool:
        """Create a collection. Return False if the name is taken."""

    @abstractmethod
    def remove_entry(self, number: int) -> bool:
        """Drop a collection and its records atomically. Return False if it does not exist."""

    @abstractmethod
    def read_records(self, number: int, ids: Sequence[str]) -> Iterable[Record]:
        """Return the records that have one of these ids, at most 500, in any order."""

    @abstractmethod
    def scan_records(
        self, number: int, low: bytes, high: bytes | None, reverse: bool, limit: int
    ) -> Sequence[Record]:
        """Return the first records with low <= id < high, in the order of the ids' UTF-8 bytes or
        its reverse. Fewer than `limit` may be returned, but none only if the range is empty."""

    @abstractmethod
    def count_records(self, number: int, now: int) -> int:
        """Return the number of records, excluding those with 0 < expires <= now."""

    @abstractmethod
    def commit(self, changes: Sequence[Change]) -> bool:
        """If all conditions hold, apply all writes durably and return True. Otherwise change
        nothing and return False. Commits must be serializable, across processes too."""

    @abstractmethod
    def purge(self, now: int) -> None:
        """Delete some or all records with 0 < expires <= now. Change counts are not affected."""

    @abstractmethod
    def disconnect(self) -> None:
        """Release the storage's resources. May be called more than once."""

    # --- optional ---

    def catalog_entry(self, name: str) -> CatalogEntry | None:
        """Return the collection of this name, if there is one. Every write calls this."""
        return next((entry for entry in self.catalog() if entry.name == name), None)

    def candidates(self, number: int, filter: Mapping[str, Any]) -> Iterable[Record] | None:
        """Return a superset of the records that match a valid filter, each once and in a repeatable
        order, or None to have the collection scanned."""
        return None

    def write_lock(self) -> AbstractContextManager[object]:
        """Return a reentrant lock that is held for an upsert, and to retry a write after a
        conflict. If it blocks the commits of all other threads and processes, no write starves."""
        return self._write_lock
