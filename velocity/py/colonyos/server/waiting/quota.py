"""Limits that all callers share."""

from __future__ import annotations

from collections import Counter
from http import HTTPStatus

from velocity.py.colonyos.server.protocol.errors import RequestError

SHARES = (("server", 4), ("colony", 3), ("caller", 1))  # in quarters of a limit

Owner = tuple[str, ...]  # a colony's name and a caller's id, or empty if they are unknown


class Quota:
    """A total, of which one colony or one caller can take only a share. Not thread-safe."""

    def __init__(self, what: str, total: int) -> None:
        self._what, self._total = what, total
        self._used: Counter[Owner] = Counter()

    @property
    def used(self) -> int:
        return self._used[()]

    def take(self, owner: Owner, amount: int = 1) -> None:
        """Raises RequestError if a limit would be exceeded."""
        keys = _prefixes(owner)
        for key in keys:
            scope, quarters = SHARES[len(key)]
            limit = (self._total * quarters + 3) // 4
            if self._used[key] + amount > limit:
                raise RequestError(
                    HTTPStatus.TOO_MANY_REQUESTS,
                    f"too many {self._what}: the limit is {limit} per {scope}. Try again later",
                )
        for key in keys:
            self._used[key] += amount

    def release(self, owner: Owner, amount: int = 1) -> None:
        for key in _prefixes(owner):
            self._used[key] -= amount
            if not self._used[key]:
                del self._used[key]


def _prefixes(owner: Owner) -> list[Owner]:
    return [owner[:length] for length in range(len(owner) + 1)]
