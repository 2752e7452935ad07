"""Small frozen records that calls take and return."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from enum import Enum
from typing import Any

from velocity._core.foreign import Fields, TimeToLive


def known_fields(kind: Any, named: Mapping[str, Any]) -> dict[str, Any]:
    """The fields of a dataclass that a server has sent, without those that a later release adds."""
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
    """A condition of `transact`: all that is given must hold.

    fields: these fields are equal (a missing field equals None; an absent document has no fields
    and never matches). version: the document's version, 0 for absent. exists: whether it is there.
    """

    collection: str
    id: str
    fields: Mapping[str, Any] | None = None
    version: int | None = None
    exists: bool | None = None


@dataclass(frozen=True)
class TransactResult:
    """succeeded: whether every comparison held. results: one per operation of the branch taken.

    A write gives its version (a delete True or False), a "get" the Document or None.
    """

    succeeded: bool
    results: list[Any]


class Level(Enum):
    """How serious the finding of a check is, as a level of logging."""

    OK = logging.INFO
    WARNING = logging.WARNING
    ERROR = logging.ERROR


def level_of(text: str) -> Level:
    """Of what a check says."""
    return {"ok": Level.OK, "warning": Level.WARNING}.get(text.split(":")[0], Level.ERROR)


@dataclass(frozen=True)
class Health:
    """ok: nothing is wrong. checks: a text for each check's name. It is "ok", perhaps with a
    remark; or "warning: " and what will go wrong unless somebody acts; or what is wrong."""

    ok: bool
    checks: dict[str, str]

    @classmethod
    def of(cls, checks: dict[str, str]) -> Health:
        """From the checks alone."""
        return cls(all(level_of(text) is not Level.ERROR for text in checks.values()), checks)


@dataclass(frozen=True)
class VerifyReport:
    """ok: no errors. records: how many were read. errors: each with its file and offset."""

    ok: bool
    records: int
    errors: list[str]


@dataclass(frozen=True)
class RepairReport:
    """ok: nothing is lost. documents: how many the new database has. lost: one text for each loss,
    which names a document or a range of a file's bytes."""

    ok: bool
    documents: int
    lost: list[str]


@dataclass(frozen=True)
class Stats:
    """Counters of one open database. Sizes are bytes, uptime is seconds."""

    collections: int = 0
    documents: int = 0
    memory_usage: int = 0
    disk_usage: int = 0
    uptime: float = 0.0
    cache_hits: int = 0
    cache_misses: int = 0
    cache_hit_ratio: float = 0.0  # 0 when nothing was looked up yet
    garbage_ratio: float = 0.0  # part of the log that no document needs
    live_bytes: int = 0
    garbage_bytes: int = 0
    segments: int = 0
    sequence: int = 0  # of the last batch
    durable_sequence: int = 0  # everything up to it is on disk
    expired: int = 0
    compactions: int = 0
    extra: dict[str, Any] = field(default_factory=dict)  # counters of the core without a name here
    lag: float = 0.0  # seconds since all was here that the owner, or a cluster's leader, had

    @classmethod
    def of(cls, counters: Mapping[str, Any], uptime: float) -> Stats:
        """From the engine's counters, whichever they are."""
        named = {f.name for f in fields(cls)} - {"uptime", "cache_hit_ratio", "extra"}
        known = {name: value for name, value in counters.items() if name in named}
        extra = {name: value for name, value in counters.items() if name not in named}
        hits, misses = known.get("cache_hits", 0), known.get("cache_misses", 0)
        ratio = hits / (hits + misses) if hits + misses else 0.0
        return cls(**known, uptime=uptime, cache_hit_ratio=ratio, extra=extra)
