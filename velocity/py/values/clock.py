"""The time, ids and random numbers of a replicated log: applying it must give all nodes the same.

Only the thread that applies an entry sees them. Elsewhere there are the clock and random numbers.
"""

from __future__ import annotations

import random
import threading
from datetime import datetime, timedelta, timezone

from velocity._core.engine import set_fixed_time

_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)


class _Said(threading.local):
    ns = 0  # since 1970; 0: nothing is said
    ids = 0  # that were made at this time
    generator: random.Random | None = None  # seeded with the time, on first use


_said = _Said()


class fixed_time:
    """What this thread does meanwhile happens at that time."""

    def __init__(self, ns: int) -> None:
        self._ns = ns

    def __enter__(self) -> None:
        _said.ns, _said.ids, _said.generator = self._ns, 0, None
        set_fixed_time(self._ns)

    def __exit__(self, *_: object) -> None:
        _said.ns = 0
        set_fixed_time(0)


def is_applying() -> bool:
    """Whether this thread is applying a call of the log."""
    return _said.ns != 0


def random_fraction() -> float:
    """A random number in [0, 1). For one seed all versions of Python give the same sequence."""
    if not _said.ns:
        return random.random()
    if _said.generator is None:
        _said.generator = random.Random(_said.ns)
    return _said.generator.random()


def now() -> datetime:
    if _said.ns:
        return _EPOCH + timedelta(microseconds=_said.ns // 1000)
    return datetime.now(timezone.utc)


def next_number() -> int | None:
    """A number of 128 bits for a new id, which rises; None: take a random one."""
    if not _said.ns:
        return None
    _said.ids += 1
    milliseconds, rest = divmod(_said.ns, 1_000_000)
    return milliseconds << 80 | rest << 60 | _said.ids
