"""Deterministic time, ids and random numbers, so that all nodes apply the Raft log identically.

They affect only the thread that is applying an entry. Other threads get the real clock and real
random numbers.
"""

from __future__ import annotations

import os
import threading
import time
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from velocity._core.engine import set_fixed_time

if TYPE_CHECKING:
    import random

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
TICK_READINGS = 64  # enough for a clock that counts microseconds to advance
GAP_MAX = 1_000_000_000  # ns


class _FixedTime(threading.local):
    ns = 0  # since 1970; 0 if the time is not fixed
    ids = 0  # ids generated at this time
    generator: random.Random | None = None  # seeded with the time, on first use


_fixed = _FixedTime()


class fixed_time:
    """Fixes the time for the current thread within a `with` block."""

    def __init__(self, ns: int) -> None:
        self._ns = ns

    def __enter__(self) -> None:
        _fixed.ns, _fixed.ids, _fixed.generator = self._ns, 0, None
        set_fixed_time(self._ns)

    def __exit__(self, *_: object) -> None:
        _fixed.ns = 0
        set_fixed_time(0)


def commit_time(now: int) -> int:
    """Return the commit timestamp for a reading of the clock, in ns since 1970.

    A stopped clock would repeat revisions, so it gets a random offset.
    """
    for _ in range(TICK_READINGS):
        if time.time_ns() != now:
            return now
    return now + int.from_bytes(os.urandom(8), "little") % GAP_MAX


def unused_stamp(seed: bytes | None = None) -> int:
    """Return a commit timestamp before 1973, which no write has. It is random without a seed."""
    from hashlib import blake2b

    digest = os.urandom(7) if seed is None else blake2b(seed, digest_size=7).digest()
    return 1 + int.from_bytes(digest, "little")


def is_applying() -> bool:
    """Whether this thread is applying a call from the Raft log."""
    return _fixed.ns != 0


def applied_time() -> int:
    """Return the time of the call that this thread is applying, in ns since 1970."""
    return _fixed.ns


def random_fraction() -> float:
    """Return a random number in [0, 1). A seed gives the same sequence in every Python version."""
    import random

    if not _fixed.ns:
        return random.random()
    if _fixed.generator is None:
        _fixed.generator = random.Random(_fixed.ns)
    return _fixed.generator.random()


def now() -> datetime:
    if _fixed.ns:
        return _EPOCH + timedelta(microseconds=_fixed.ns // 1000)
    return datetime.now(UTC)


def next_number() -> int:
    """Return an increasing 128-bit number for a new id. Requires: the time is fixed."""
    _fixed.ids += 1
    milliseconds, rest = divmod(_fixed.ns, 1_000_000)
    return milliseconds << 80 | rest << 60 | _fixed.ids
