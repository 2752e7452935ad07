"""Small frozen records that calls take and return."""

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from enum import Enum
from typing import Any

from velocity._core.foreign import Fields, TimeToLive


def known_fields(kind: Any, named: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a record from a server, without those added by a later release."""
    known = {each.name for each in fields(kind)}
    return {name: value for name, value in dict(named).items() if name in known}


@dataclass(frozen=True)
class CASRequest:
    """The arguments of `Collection.compare_and_swap` as one object.

    Attributes:
        key: The document's id.
        expected: Fields that the document must have, with equal values.
        value: The fields to write if the comparison succeeds.
        expected_version: The version that the document must have, or 0 if it must not exist.
        replace: Replace all fields with `value` instead of merging it into the document.
        ttl: Time to live, in seconds or as a `timedelta`.
        expected_revision: The `revision` that the document must have.
    """

    key: str
    expected: Fields | None = None
    value: Fields | None = None
    expected_version: int | None = None
    replace: bool = False
    ttl: TimeToLive | None = None
    expected_revision: str | None = None


@dataclass(frozen=True)
class Compare:
    """A condition of `VelocityDB.transact` on one document.

    At least one of `fields`, `version`, `exists` and `expected_revision` is required. All that are
    given must hold.

    Attributes:
        collection: The name of the collection.
        id: The document's id.
        fields: Fields that the document must have, with equal values. A missing field equals None.
            A document that does not exist never matches.
        version: The version that the document must have, or 0 if it must not exist.
        exists: True if the document must exist, or False if it must not.
        expected_revision: The `revision` that the document must have. Unlike a version, it does not
            match a document that was deleted and created again.
    """

    collection: str
    id: str
    fields: Mapping[str, Any] | None = None
    version: int | None = None
    exists: bool | None = None
    expected_revision: str | None = None


@dataclass(frozen=True)
class TransactResult:
    """The result of `VelocityDB.transact`.

    Attributes:
        succeeded: Whether all conditions held.
        results: One result per operation that was applied: the new version for a write, whether the
            document existed for a delete, the `Document` or None for a `"get"`, and the number of
            documents for an operation with a filter.
    """

    succeeded: bool
    results: list[Any]


class Level(Enum):
    """The severity of a health check's result, as a logging level."""

    OK = logging.INFO
    WARNING = logging.WARNING
    ERROR = logging.ERROR


def level_of(text: str) -> Level:
    """Return the severity of a check's result."""
    return {"ok": Level.OK, "warning": Level.WARNING}.get(text.split(":")[0], Level.ERROR)


@dataclass(frozen=True)
class Health:
    """The results of the health checks, as returned by `VelocityDB.health`.

    Attributes:
        ok: Whether no check reports an error. Warnings do not affect it.
        checks: The result of each check, by name. A result starts with `ok` if the check passed,
            and with `warning: ` if it found a problem that needs attention. Any other text is an
            error.
    """

    ok: bool
    checks: dict[str, str]

    @classmethod
    def of(cls, checks: dict[str, str]) -> Health:
        """Build a `Health` from the results of the checks.

        Args:
            checks: The result of each check, by name.
        """
        return cls(all(level_of(text) is not Level.ERROR for text in checks.values()), checks)


@dataclass(frozen=True)
class VerifyReport:
    """The result of `velocity.verify`.

    Attributes:
        ok: Whether no errors were found.
        records: The number of records read.
        errors: A message for each error, with its file and offset.
    """

    ok: bool
    records: int
    errors: list[str]


@dataclass(frozen=True)
class RepairReport:
    """The result of `velocity.repair`.

    Attributes:
        ok: Whether no data was lost.
        documents: The number of documents in the new database.
        lost: A message for each loss, which identifies a document or a byte range of a file.
    """

    ok: bool
    documents: int
    lost: list[str]


@dataclass(frozen=True)
class Stats:
    """The statistics of an open database, as returned by `VelocityDB.stats`.

    Attributes:
        collections: The number of collections.
        documents: The number of documents in all collections.
        memory_usage: The memory in use, in bytes.
        disk_usage: The disk space in use, in bytes.
        uptime: Seconds since the database was opened.
        cache_hits: The number of reads that found the document in memory, in the `hybrid` and
            `persistent` modes, with `evict=True`, and once `memory-first` has outgrown a container.
        cache_misses: The number of reads that went to disk or, with `evict=True`, found nothing.
        cache_hit_ratio: Hits as a fraction of hits and misses, or 0 if there were none.
        garbage_ratio: The fraction of the write-ahead log that is garbage.
        live_bytes: The size of the log's live records.
        garbage_bytes: The size of the log's obsolete records, which compaction can reclaim.
        segments: The number of log files.
        sequence: The sequence number of the last batch of writes.
        durable_sequence: The sequence number up to which all batches are synced to disk.
        expired: The number of expired documents that have been removed.
        compactions: The number of compactions.
        extra: Additional counters, by name.
        lag: Seconds since this handle was last up to date with the owner or the cluster's leader.
    """

    collections: int = 0
    documents: int = 0
    memory_usage: int = 0
    disk_usage: int = 0
    uptime: float = 0.0
    cache_hits: int = 0
    cache_misses: int = 0
    cache_hit_ratio: float = 0.0
    garbage_ratio: float = 0.0
    live_bytes: int = 0
    garbage_bytes: int = 0
    segments: int = 0
    sequence: int = 0
    durable_sequence: int = 0
    expired: int = 0
    compactions: int = 0
    extra: dict[str, Any] = field(default_factory=dict)
    lag: float = 0.0

    @classmethod
    def of(cls, counters: Mapping[str, Any], uptime: float) -> Stats:
        """Build a `Stats` from a backend's counters.

        Args:
            counters: The counters by name. Those that are not attributes of `Stats` go into
                `extra`.
            uptime: Seconds since the database was opened.
        """
        named = {f.name for f in fields(cls)} - {"uptime", "cache_hit_ratio", "extra"}
        known = {name: value for name, value in counters.items() if name in named}
        extra = {name: value for name, value in counters.items() if name not in named}
        hits, misses = known.get("cache_hits", 0), known.get("cache_misses", 0)
        ratio = hits / (hits + misses) if hits + misses else 0.0
        return cls(**known, uptime=uptime, cache_hit_ratio=ratio, extra=extra)
