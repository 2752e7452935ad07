"""The time and the ids that a replicated log says: applying it must give the same on all nodes.

Only the thread that applies an entry sees them. Elsewhere there are the clock and random numbers.
"""

from __future__ import annotations

import threading
from datetime import datetime, timedelta, timezone

from velocity._core.engine import hold_clock

_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)


class _Said(threading.local):
    ns = 0  # since 1970; 0: nothing is said
    ids = 0  # that were made at this time


_said = _Said()


class dictate:
    """What this thread does meanwhile happens at that time."""

    def __init__(self, ns: int) -> None:
        self._ns = ns

    def __enter__(self) -> None:
        _said.ns, _said.ids = self._ns, 0
        hold_clock(self._ns)

    def __exit__(self, *_: object) -> None:
        _said.ns = 0
        hold_clock(0)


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
