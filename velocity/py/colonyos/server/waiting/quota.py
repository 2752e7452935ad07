"""Limits that all callers share."""

from http import HTTPStatus

from velocity.py.colonyos.server.protocol.errors import RequestError

SHARES = (("server", 4), ("colony", 3), ("caller", 1))  # in quarters of a limit

Owner = tuple[str, ...]  # a colony's name and a caller's id, or empty if they are unknown


class Quota:
    """A total, of which one colony or one caller can take only a share. Not thread-safe."""

    def __init__(self, what: str, total: int) -> None:
        self._what = what
        self._limits = [(scope, (total * quarters + 3) // 4) for scope, quarters in SHARES]
        self._used: dict[Owner, int] = {}

    @property
    def used(self) -> int:
        return self._used.get((), 0)

    def take(self, owner: Owner, amount: int = 1) -> None:
        """Raises RequestError if a limit would be exceeded."""
        used = {}
        for length in range(len(owner) + 1):
            key, (scope, limit) = owner[:length], self._limits[length]
            used[key] = self._used.get(key, 0) + amount
            if used[key] > limit:
                raise RequestError(
                    HTTPStatus.TOO_MANY_REQUESTS,
                    f"too many {self._what}: the limit is {limit} per {scope}. Try again later",
                )
        self._used.update(used)

    def release(self, owner: Owner, amount: int = 1) -> None:
        for length in range(len(owner) + 1):
            key = owner[:length]
            if left := self._used.pop(key, 0) - amount:
                self._used[key] = left
