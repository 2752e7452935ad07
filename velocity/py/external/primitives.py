"""Storage: the primitives that the author of a backend implements, and their records."""

import struct
import threading
import zlib
from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from velocity._core.errors import CorruptionError
from velocity.py.api.backend import unsupported
from velocity.py.embedded.metadata import pack, unpack
from velocity.py.runtime.threads import released_on_fork

FORMAT = 1
_HEADER = struct.Struct("<BQqqq")  # FORMAT, version, created, stamp, expires
_CHECKSUM = 4  # bytes at the end: the CRC-32 of the id and of everything before


class Record(NamedTuple):
    """A stored document. Times are in nanoseconds since the Unix epoch.

    Attributes:
        id: The document's id.
        fields: The document's fields.
        version: The number of times the document has been written.
        created: The time at which it was created.
        stamp: The commit timestamp of the last write. It increases with every write, even if the
            document is deleted and created again.
        expires: The time at which it expires, or 0 if it never does.
    """

    id: str
    fields: dict[str, Any]
    version: int
    created: int
    stamp: int
    expires: int

    def is_live(self, now: int) -> bool:
        """Return whether the document has not expired yet.

        Args:
            now: The current time, in nanoseconds since the Unix epoch.
        """
        return not self.expires or self.expires > now

    def to_bytes(self) -> bytes:
        """Encode everything except the id, in the format of docs/internals/formats.md."""
        header = _HEADER.pack(FORMAT, self.version, self.created, self.stamp, self.expires)
        data = header + pack(self.fields)
        return data + _checksum(self.id, data)

    @classmethod
    def from_bytes(cls, id: str, data: bytes) -> Record:
        """Decode a record.

        Args:
            id: The document's id, which the checksum covers.
            data: The result of `to_bytes`.

        Raises:
            CorruptionError: The data is corrupt, belongs to another id, or has an unknown format
                version.
        """
        try:
            format, *numbers = _HEADER.unpack_from(data)
            if format != FORMAT:
                raise ValueError(
                    f"unknown format version {format}, written by a newer version of VelocityDB"
                )
            if data[-_CHECKSUM:] != _checksum(id, data[:-_CHECKSUM]):
                raise ValueError("checksum mismatch")
            return cls(id, unpack(data[_HEADER.size : -_CHECKSUM]), *numbers)
        except (ValueError, struct.error) as error:
            raise CorruptionError(f"cannot read document {id!r}: {error}") from None


def _checksum(id: str, data: bytes) -> bytes:
    return zlib.crc32(data, zlib.crc32(id.encode())).to_bytes(_CHECKSUM, "little")


class CatalogEntry(NamedTuple):
    """A stored collection.

    Attributes:
        name: The collection's name.
        number: The number that identifies the collection. It is never reused, even after a drop.
        level: The consistency level, from 0 (`local`) to 3 (`strong`).
        metadata: The encoded schema and index definitions. The storage does not interpret them.
        change_count: A number that starts at 0 and increases with every write. See `Change.stamp`.
    """

    name: str
    number: int
    level: int
    metadata: bytes
    change_count: int


@dataclass
class Change:
    """The conditions and writes of a commit in one collection.

    `number`, `name`, `metadata`, `max_change_count` and `stamps` are conditions. The rest are
    writes.

    Attributes:
        number: The number of the collection, which must exist.
        metadata: The metadata that the collection must have.
        max_change_count: The highest change count that the collection may have, or `None` for no
            limit.
        stamps: For each id, the stamp that its record must have, even if it has expired. 0 means
            that there must be no record. Includes the ids of `puts` and `deletes`.
        puts: The records to insert or replace.
        deletes: The ids of the records to delete.
        stamp: If not 0, the change count becomes `max(change_count + 1, stamp)`.
        new_metadata: If not `None`, the collection's new metadata.
        replaced: The records that `puts` and `deletes` replace, for a storage with indexes.
        name: The name that the collection must have, or `None` for any.
    """

    number: int
    metadata: bytes
    max_change_count: int | None = None
    stamps: dict[str, int] = field(default_factory=dict)
    puts: list[Record] = field(default_factory=list)
    deletes: list[str] = field(default_factory=list)
    stamp: int = 0
    new_metadata: bytes | None = None
    replaced: list[Record] = field(default_factory=list)
    name: str | None = None

    def holds(self, entry: CatalogEntry | None, stamps: Mapping[str, int]) -> bool:
        """Return whether all conditions hold.

        Args:
            entry: The collection's current entry, or `None` if it does not exist.
            stamps: The current stamps of the records in `self.stamps`, by id. Ids without a record
                may be omitted.
        """
        return (
            entry is not None
            and self._is_for(entry)
            and (self.max_change_count is None or entry.change_count <= self.max_change_count)
            and all(stamps.get(id, 0) == stamp for id, stamp in self.stamps.items())
        )

    def _is_for(self, entry: CatalogEntry) -> bool:
        return self.name in (None, entry.name) and self.metadata == entry.metadata

    def applied_to(self, entry: CatalogEntry) -> CatalogEntry:
        """Return the collection's entry as it is after the commit.

        Args:
            entry: The entry before the commit.
        """
        if self.stamp:
            entry = entry._replace(change_count=max(entry.change_count + 1, self.stamp))
        return entry if self.new_metadata is None else entry._replace(metadata=self.new_metadata)


class Storage(ABC):
    """The storage primitives: records by collection number and id.

    Any thread, and a forked child, may call any method. Arguments have been validated. A collection
    that does not exist has no records. Expired records are returned like any other. Failures raise
    `StorageError` or `UnavailableError`.
    """

    def __init__(self) -> None:
        self._write_lock = released_on_fork(threading.RLock())

    @abstractmethod
    def catalog(self) -> Iterable[CatalogEntry]:
        """Return the entries of all collections, in any order."""

    @abstractmethod
    def add_entry(self, name: str, level: int, metadata: bytes) -> bool:
        """Create a collection with a new number and a change count of 0.

        Args:
            name: The collection's name.
            level: Its consistency level, from 0 to 3.
            metadata: Its encoded schema and index definitions.

        Returns:
            `False` if a collection of this name already exists, otherwise `True`.
        """

    @abstractmethod
    def remove_entry(self, number: int) -> bool:
        """Drop a collection and its records atomically.

        Args:
            number: The collection's number.

        Returns:
            `False` if the collection does not exist, otherwise `True`.
        """

    @abstractmethod
    def read_records(self, number: int, ids: Sequence[str]) -> Iterable[Record]:
        """Return the existing records with the given ids, in any order.

        Args:
            number: The collection's number.
            ids: At most 500 ids.
        """

    @abstractmethod
    def scan_records(
        self, number: int, low: bytes, high: bytes | None, reverse: bool, limit: int
    ) -> Sequence[Record]:
        """Return the first records of an id range, ordered by the UTF-8 bytes of their ids.

        Args:
            number: The collection's number.
            low: The inclusive lower bound.
            high: The exclusive upper bound, or `None` for no bound.
            reverse: Return the records in descending order, starting at the upper bound.
            limit: The maximum number of records. Fewer may be returned, but at least one unless the
                range is empty.
        """

    @abstractmethod
    def count_records(self, number: int, now: int) -> int:
        """Return the number of records, excluding those with `0 < expires <= now`.

        Args:
            number: The collection's number.
            now: The current time, in nanoseconds since the Unix epoch.
        """

    @abstractmethod
    def commit(self, changes: Sequence[Change]) -> bool:
        """Apply all writes atomically and durably, if all conditions hold.

        Commits must be serializable, including those of other processes.

        Args:
            changes: The conditions and writes, one `Change` per collection.

        Returns:
            `True` if the writes were applied. `False` if a condition failed and nothing was
            changed.
        """

    @abstractmethod
    def purge(self, now: int) -> None:
        """Delete some or all records with `0 < expires <= now`, leaving change counts as they are.

        Args:
            now: The current time, in nanoseconds since the Unix epoch.
        """

    @abstractmethod
    def disconnect(self) -> None:
        """Release the storage's resources. May be called more than once."""

    # --- optional ---

    def rename_entry(self, entry: CatalogEntry, name: str) -> bool:
        """Rename a collection atomically. By default, raise `ConfigError`.

        With this method, `commit` must check `Change.name`, as `Change.holds` does.

        Args:
            entry: The collection, which must still have this name and number.
            name: Its new name, which no collection may have.

        Returns:
            `False` if one of these conditions does not hold, otherwise `True`.
        """
        raise unsupported("rename_collection")

    def commit_parts(self, parts: Iterable[Change], last: Change) -> bool:
        """Commit changes of one collection as a whole, for `migrate_types`.

        The caller holds `write_lock`. By default, the parts are joined in memory for one `commit`.
        A storage with transactions can instead write each as it arrives.

        Args:
            parts: Changes that replace distinct records. Iterating reads the collection. If it
                raises an exception, nothing may be changed.
            last: The conditions on the collection, and its new metadata.

        Returns:
            As for `commit`.
        """
        for part in parts:
            last.stamps |= part.stamps
            last.puts += part.puts
            last.replaced += part.replaced
        return self.commit([last])

    def catalog_entry(self, name: str) -> CatalogEntry | None:
        """Return a collection's entry, or `None` if it does not exist.

        Every read and write calls this method. The default implementation searches `catalog`.

        Args:
            name: The collection's name.
        """
        return next((entry for entry in self.catalog() if entry.name == name), None)

    def candidates(self, number: int, filter: Mapping[str, Any]) -> Iterable[Record] | None:
        """Preselect the records for a query. Overriding this method is optional.

        Args:
            number: The collection's number.
            filter: A valid filter.

        Returns:
            A superset of the matching records, each once and in a repeatable order, or `None` for a
            full collection scan. It must include a record that matches throughout, even if a
            concurrent write changes it.
        """
        return None

    def write_lock(self) -> AbstractContextManager[object]:
        """Return the reentrant lock for upserts, drops, renames and retries of conflicting writes.

        The default lock is local to this backend. If an override blocks the commits of all other
        threads and processes, no write can starve.
        """
        return self._write_lock
