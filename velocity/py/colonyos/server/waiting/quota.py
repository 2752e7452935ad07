"""Limits that all callers share."""

from __future__ import annotations

from collections import Counter
from http import HTTPStatus

from velocity.py.colonyos.server.protocol.errors import RequestError

COLONY_SHARE, CALLER_SHARE = 3, 1  # quarters of a limit


class Quota:
    """A total, of which one colony or one caller can take only a share. Not thread-safe."""

    def __init__(self, what: str, total: int) -> None:
        self._what = what
        self._limits = (total, -(-total * COLONY_SHARE // 4), -(-total * CALLER_SHARE // 4))
        self._used: Counter[tuple[str, ...]] = Counter()

    @property
    def used(self) -> int:
        return self._used[()]

    def take(self, colony: str, caller: str, amount: int = 1) -> None:
        """Raises RequestError if a limit would be exceeded."""
        keys = ((), (colony,), (colony, caller))
        for key, limit in zip(keys, self._limits, strict=True):
            if self._used[key] + amount > limit:
                scope = ("server", "colony", "caller")[len(key)]
                raise RequestError(
                    HTTPStatus.TOO_MANY_REQUESTS,
                    f"too many {self._what}: the limit is {limit} per {scope}. Try again later",
                )
        for key in keys:
            self._used[key] += amount

    def release(self, colony: str, caller: str, amount: int = 1) -> None:
        for key in ((), (colony,), (colony, caller)):
            self._used[key] -= amount
            if not self._used[key]:
                del self._used[key]
