"""Small frozen records that calls take and return."""

from __future__ import annotations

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
    """The arguments of one compare-and-swap; see Collection.compare_and_swap."""

    key: str
    expected: Fields | None = None
    value: Fields | None = None
    expected_version: int | None = None
    replace: bool = False
    ttl: TimeToLive | None = None


@dataclass(frozen=True)
class Compare:
    """A condition of `transact`. Every attribute that is given must hold.

    Attributes:
        fields: Values that the document must have. A missing field equals None, and an absent
            document never matches.
        version: The document's version, or 0 if it must be absent.
        exists: Whether the document must exist.
    """

    collection: str
    id: str
    fields: Mapping[str, Any] | None = None
    version: int | None = None
    exists: bool | None = None


@dataclass(frozen=True)
class TransactResult:
    """The result of `transact`.

    Attributes:
        succeeded: Whether every comparison held.
        results: One per operation of the branch taken: the version for a write, a bool for a
            delete, and the Document or None for a "get".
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
    """The results of the health checks.

    Attributes:
        ok: Whether no check reports an error.
        checks: Each check's result by name: "ok", possibly with a remark; "warning: " and a problem
            that needs action; or an error.
    """

    ok: bool
    checks: dict[str, str]

    @classmethod
    def of(cls, checks: dict[str, str]) -> Health:
        """Build it from the checks' results."""
        return cls(all(level_of(text) is not Level.ERROR for text in checks.values()), checks)


@dataclass(frozen=True)
class VerifyReport:
    """The result of a verification.

    Attributes:
        ok: Whether there are no errors.
        records: The number of records read.
        errors: The errors, each with its file and offset.
    """

    ok: bool
    records: int
    errors: list[str]


@dataclass(frozen=True)
class RepairReport:
    """The result of a repair.

    Attributes:
        ok: Whether nothing was lost.
        documents: The number of documents in the new database.
        lost: A message for each loss, identifying a document or a byte range of a file.
    """

    ok: bool
    documents: int
    lost: list[str]


@dataclass(frozen=True)
class Stats:
    """Counters of one open database. Sizes are in bytes, and uptime is in seconds."""

    collections: int = 0
    documents: int = 0
    memory_usage: int = 0
    disk_usage: int = 0
    uptime: float = 0.0
    cache_hits: int = 0
    cache_misses: int = 0
    cache_hit_ratio: float = 0.0  # 0 before the first lookup
    garbage_ratio: float = 0.0  # the fraction of the log that is garbage
    live_bytes: int = 0
    garbage_bytes: int = 0
    segments: int = 0
    sequence: int = 0  # of the last batch
    durable_sequence: int = 0  # all batches up to this one are on disk
    expired: int = 0
    compactions: int = 0
    extra: dict[str, Any] = field(default_factory=dict)  # the core's other counters
    lag: float = 0.0  # seconds since this handle was last caught up with the owner or leader

    @classmethod
    def of(cls, counters: Mapping[str, Any], uptime: float) -> Stats:
        """Build it from the engine's counters. Those without a field go into `extra`."""
        named = {f.name for f in fields(cls)} - {"uptime", "cache_hit_ratio", "extra"}
        known = {name: value for name, value in counters.items() if name in named}
        extra = {name: value for name, value in counters.items() if name not in named}
        hits, misses = known.get("cache_hits", 0), known.get("cache_misses", 0)
        ratio = hits / (hits + misses) if hits + misses else 0.0
        return cls(**known, uptime=uptime, cache_hit_ratio=ratio, extra=extra)
